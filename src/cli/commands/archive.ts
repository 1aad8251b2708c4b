// `archive`: the operator's commands for the archive and the key copy.

import { Command } from 'commander'
import type { ArchiveApi } from '../../api/history/archive-api.ts'
import type { ArchiveRepairReport } from '../../api/history/archive-repair.ts'
import { counted } from '../../core/text/counted.ts'
import { parseDuration } from '../arguments/parse-arguments.ts'
import { untilStopped } from '../exit/stopping.ts'
import { type CommandContext, type Io, writeJson, writeLine } from '../io.ts'
import { confirm } from '../output/confirm.ts'
import { createProgressBar } from '../output/progress-bar.ts'
import { showText } from '../output/show-value.ts'
import { addTargetOptions, type TargetFlags, withControlClient } from '../target.ts'
import { createDeleteKeysCommand } from './delete-keys.ts'

/** Each request waits this long for the repair, and then returns its progress. */
const repairPollMs = 2000

const examples = `
Examples:
  # Wait until everything so far can be restored
  $ glyn-node archive sync

  # Check every object now, and rewrite the damaged ones
  $ glyn-node archive repair

  # Confirm that --archive or --keys-to was removed on purpose
  $ glyn-node archive confirm-off

  # Delete the key copy of a retired cluster
  $ glyn-node archive delete-keys file:///mnt/keys --cluster 0199f0c1-…

\`sync\` and \`repair\` work through any member of a cluster that runs with
--archive. See docs/operate/archive.md.`

type Flags = TargetFlags & { readonly json?: boolean }

export function createArchiveCommand(context: CommandContext): Command {
  return new Command('archive')
    .description('Operates the archive and the key copy.')
    .addHelpText('after', examples)
    .addCommand(createSyncCommand(context))
    .addCommand(createRepairCommand(context))
    .addCommand(createConfirmOffCommand(context))
    .addCommand(createSkipErasuresCommand(context))
    .addCommand(createDeleteKeysCommand(context))
}

function createConfirmOffCommand({ io }: CommandContext): Command {
  const command = new Command('confirm-off')
    .description('Confirms that the cluster is meant to run without its former archive or key copy.')
    .option('--json', 'print the result as JSON')
  return addTargetOptions(command).action(async (flags: Flags) => {
    await withControlClient(io, flags, async client => {
      const confirmed = await client.archive.confirmOff()
      if (flags.json === true) return await writeJson(io.stdout, confirmed)
      const { location, keyLocation } = confirmed
      const lines = [
        ...(location === null ? [] : [`The cluster no longer expects the archive ${location}.`]),
        ...(keyLocation === null
          ? []
          : [
              `The cluster no longer expects the key copy ${keyLocation}.`,
              'The keys there can still decrypt subjects that you forget. Delete them with glyn-node archive delete-keys.',
            ]),
      ]
      const text = lines.join('\n') || 'Nothing was changed: no archive or key copy is missing.'
      await writeLine(io.stdout, text)
    })
  })
}

function createSkipErasuresCommand({ io }: CommandContext): Command {
  const risk = 'Subjects whose erasure the survivors have missed become readable.'
  const command = new Command('skip-erasures')
    .description('After recover, lets the members decrypt although they cannot read the key copy.')
    .option('--yes', 'skip the confirmation prompt')
    .option('--json', 'print the result as JSON')
    .addHelpText('after', `\nWARNING: ${risk}\nSee docs/runbooks/quorum-loss.md.`)
  return addTargetOptions(command).action(async (flags: Flags & { readonly yes?: boolean }) => {
    if (flags.yes !== true) await confirm(io, 'skip', risk, { what: 'skipping erasures', done: 'skipped' })
    await withControlClient(io, flags, async client => {
      const skipped = await client.archive.skipErasures()
      if (flags.json === true) return await writeJson(io.stdout, skipped)
      await writeLine(
        io.stdout,
        skipped.wasWaiting
          ? 'Encrypted data is available. Forget every subject again that was forgotten while a survivor was down.'
          : 'Nothing was changed: no recovery waits for the key copy.',
      )
    })
  })
}

function createSyncCommand({ io }: CommandContext): Command {
  const command = new Command('sync')
    .description(
      'Waits until every acknowledged command is in the archive, and its keys are in the key copy.',
    )
    .option('--timeout <duration>', 'how long to wait before failing with exit code 4 (default: 1m)')
    .option('--json', 'print the result as JSON')
  return addTargetOptions(command).action(async (flags: Flags & { readonly timeout?: string }) => {
    const timeoutMs = parseDuration('--timeout', flags.timeout ?? '1m')
    await withControlClient(io, flags, async client => {
      const synced = await client.archive.sync({ timeoutMs })
      if (flags.json === true) return await writeJson(io.stdout, synced)
      const lines = [
        `Everything so far is archived in ${synced.location}.`,
        ...(synced.restorePoint === null ? [] : [`restore point  ${synced.restorePoint}`]),
        ...(synced.keyLocation === null ? [] : [`keys           ${synced.keyLocation}`]),
      ]
      await writeLine(io.stdout, lines.join('\n'))
    })
  })
}

function createRepairCommand({ io, setExitCode }: CommandContext): Command {
  const command = new Command('repair')
    .description('Reads the whole archive, and rewrites missing and damaged objects. Deletes nothing.')
    .option('--json', 'print the result as JSON')
    .addHelpText(
      'after',
      '\nExit code: 0 if the newest restore point can be restored afterwards, and 6\notherwise. See docs/runbooks/archive-faults.md#verify-and-repair-an-archive.',
    )
  return addTargetOptions(command).action(async (flags: Flags) => {
    await withControlClient(io, flags, async client => {
      const report = await untilStopped(io, 'the cluster continues the repair', signal =>
        awaitRepair(io, client.archive, signal),
      )
      if (report.cold > 0 || report.damaged.some(({ isSuperseded }) => !isSuperseded)) setExitCode(6)
      if (flags.json === true) await writeJson(io.stdout, report)
      else await writeLine(io.stdout, describeRepair(report))
    })
  })
}

async function awaitRepair(io: Io, archive: ArchiveApi, signal: AbortSignal): Promise<ArchiveRepairReport> {
  const bar = createProgressBar(io, 'repair')
  try {
    for (;;) {
      const repair = await archive.repair({ timeoutMs: repairPollMs, signal })
      if (repair.isDone) {
        const { isDone: _, ...report } = repair
        return report
      }
      bar.update(repair.done, repair.total, `${repair.done} of ${repair.total} objects`)
    }
  } finally {
    bar.stop()
  }
}

function describeRepair({ location, checked, repaired, damaged, cold }: ArchiveRepairReport): string {
  const lines = [
    `${location}: ${counted(checked, 'object')} checked, ${repaired.length} repaired, ${damaged.length} still damaged`,
    ...repaired.flatMap(({ name, problem, newName }) => [
      `repaired  ${name}`,
      `          ${problem}`,
      `          rewritten as ${newName}`,
    ]),
    ...damaged.flatMap(({ name, problem, reason, isSuperseded }) => [
      `damaged   ${name}${isSuperseded ? ' (the newest restore point does not need it)' : ''}`,
      `          ${problem}`,
      `          not repaired: ${reason}`,
    ]),
  ]
  if (cold > 0)
    lines.push(
      `${cold} objects are in a cold storage class and were not checked. Move them back to a standard class.`,
    )
  return lines.map(line => showText(line)).join('\n')
}
