// `recover` lets the surviving nodes continue after a permanent loss of quorum. It runs offline, warns of data loss and
// requires confirmation.

import { resolve } from 'node:path'
import { createInterface } from 'node:readline/promises'
import { Command, Option } from 'commander'
import { toLocation } from '../../api/history/archive-location.ts'
import { GlynError, isGlynError, messageOf } from '../../core/errors.ts'
import { counted } from '../../core/text/counted.ts'
import type { ObjectStore } from '../../features/archive/locations/object-store.ts'
import type { GroupPlan, RecoveryPlan, RecoveryProposal } from '../../features/recovery/index.ts'
import { collect } from '../arguments/parse-arguments.ts'
import { untilStopped } from '../exit/stopping.ts'
import { createReadProgress } from '../history/read-progress.ts'
import { describeArchive, recoveryWarnings } from '../history/recover-report.ts'
import { pausedNotice } from '../history/restore-report.ts'
import { type CommandContext, createPaint, type Io, write, writeJson, writeLine } from '../io.ts'
import { asCalled } from '../output/as-called.ts'
import { createStderrLog } from '../output/stderr-log.ts'
import { formatTable } from '../output/table.ts'

const examples = `
Examples:
  # Show the plan, and ask for confirmation
  $ glyn-node recover --data-dir ./node-3

  # If several nodes have survived, name all of them
  $ glyn-node recover --data-dir ./node-3 --data-dir ./node-4

  # Also show whether a restore from the archive would lose less
  $ glyn-node recover --data-dir ./node-3 --archive file:///mnt/archive

WARNING: THIS LOSES DATA. Acknowledged commands that only the other nodes stored
are lost. Use it only if those nodes can never return. If their disks can be
saved, save them and restart the nodes instead.

Stop all nodes first. Every member whose directory you do not name is removed
permanently, even if it is running. It can join again with an empty data
directory.

A partition in which the survivors are a quorum is not changed. Any other
partition continues from its most advanced replica. Afterwards, start the
survivors as usual, and add new nodes to restore the replicas.

Follow the steps in docs/runbooks/quorum-loss.md.`

export interface RecoverFlags {
  readonly dataDir: readonly string[]
  readonly archive?: string
  readonly iAcceptDataLoss?: boolean
  readonly json?: boolean
}

export function createRecoverCommand({ io }: CommandContext): Command {
  return (
    new Command('recover')
      .description(
        'Recovers a cluster from its surviving nodes, after a permanent loss of quorum. LOSES DATA.',
      )
      .requiredOption(
        '--data-dir <dir>',
        'the data directory of a stopped surviving node; repeatable',
        collect,
      )
      .option(
        '--archive <location>',
        'compare the plan with this archive, and recommend the way that loses less',
      )
      // It asks for what is now the default, so a runbook that has it stays valid.
      .addOption(new Option('--pause-activities').hideHelp())
      .option('--i-accept-data-loss', 'skip the confirmation prompt')
      .option('--json', 'print the plan as JSON')
      .addHelpText('after', examples)
      .action(async (flags: RecoverFlags) => {
        const { recoverDirectories } = await import('../../features/recovery/index.ts')
        const { archive } = flags
        const { plan, isDone } = await recoverDirectories(
          flags.dataDir.map(path => resolve(io.cwd, path)),
          {
            log: createStderrLog(io, { level: 'warn' }),
            confirm: plan => confirm(io, plan, flags),
            timeMs: () => Date.now(),
            caller: io.env['SUDO_USER'] ?? io.env['USER'] ?? 'somebody',
            withArchive:
              archive === undefined ? undefined : compare => readArchive(io, archive, flags, compare),
          },
        )
        const warnings = isDone ? recoveryWarnings(plan) : []
        if (flags.json === true) return await writeJson(io.stdout, { recovered: isDone, ...plan, warnings })
        await writeLine(io.stdout, asCalled(io, isDone ? doneText(plan) : nothingText(plan)))
      })
  )
}

async function readArchive<Result>(
  io: Io,
  location: string,
  flags: RecoverFlags,
  read: (store: ObjectStore, signal: AbortSignal) => Promise<Result>,
): Promise<Result> {
  const { openLocation } = await import('../history/archived.ts')
  const progress = createReadProgress(io, 'recover', { isJson: flags.json })
  return await untilStopped(io, 'nothing was changed', async signal => {
    try {
      progress.onPhase('comparing with the archive')
      return await read(await openLocation(toLocation(location, io.cwd), progress), signal)
    } catch (error) {
      signal.throwIfAborted()
      throw new GlynError(
        isGlynError(error) ? error.code : 'UNAVAILABLE',
        `the plan cannot be compared with the archive: ${messageOf(error)}\nNothing was changed. To recover without a comparison, omit --archive.`,
        { cause: error },
      )
    }
  }).finally(progress.stop)
}

async function confirm(io: Io, plan: RecoveryProposal, flags: RecoverFlags): Promise<boolean> {
  if (flags.json !== true) await write(io.stderr, formatPlan(io, plan))
  if (flags.iAcceptDataLoss === true) return true
  const word = plan.clusterId.slice(-6)
  if (io.stdin.isTTY === true && flags.json !== true) {
    const line = createInterface({ input: io.stdin, output: io.stderr })
    const answer = await line.question(
      `To recover, type the last six characters of the cluster id (${word}): `,
    )
    line.close()
    if (answer.trim() === word) return true
  }
  throw new GlynError(
    'INVALID_ARGUMENT',
    'nothing was changed: recover loses data, so it needs confirmation. Confirm at the prompt on a terminal, or add --i-accept-data-loss',
    { details: { ...plan, warnings: recoveryWarnings(plan) } },
  )
}

function formatPlan(io: Io, plan: RecoveryProposal): string {
  const paint = createPaint(io, io.stderr)
  const nameOf = (peerId: string | null): string =>
    plan.survivors.find(survivor => survivor.peerId === peerId)?.name ?? ''
  const people = (nodes: readonly { readonly name: string; readonly peerId: string }[]): string =>
    nodes.length === 0 ? 'none' : nodes.map(({ name, peerId }) => `${name} (${peerId})`).join(', ')
  const rows = plan.groups.map(group => [
    group.partition === 0 ? '0, controller' : String(group.partition),
    `${group.votersLeft} of ${group.voters}`,
    whatHappens(group, nameOf),
    group.action === 'begin-anew' ? '' : String(group.lastIndex),
    group.action === 'begin-anew' ? '' : String(group.commitIndex),
    group.action === 'begin-anew' ? '' : String(group.lastTerm),
    group.shorter.map(({ peerId, lastIndex }) => `${nameOf(peerId)} ends at ${lastIndex}`).join(', '),
  ])
  const emptyCount = plan.groups.filter(({ action }) => action === 'begin-anew').length
  const former = plan.groups.filter(({ isFormer }) => isFormer).length
  return [
    `cluster  ${plan.clusterId}\n`,
    `left     ${people(plan.survivors)}\n`,
    `${paint('red', 'lost')}     ${people(plan.lost)}: will be removed permanently\n`,
    plan.olderCopies.length === 0
      ? ''
      : `${paint('red', 'stale')}    ${people(plan.olderCopies)}: a stale data directory, which does not count as a surviving voter\n`,
    '\n',
    formatTable(
      io,
      ['partition', 'voters left', 'continues', 'last index', 'known committed', 'term', 'others'],
      rows,
    ),
    `\n${paint('red', 'Commands that were acknowledged after "last index" are lost.')} Their number cannot be determined.\n`,
    'Entries between "known committed" and "last index" are kept, even if they were never acknowledged.\n',
    former === 0
      ? ''
      : `${paint('red', `For ${counted(former, 'partition')}, only a former replica is left`)}: everything since they moved away from it is lost.\n`,
    emptyCount === 0
      ? ''
      : `${paint('red', `No replica is left of ${emptyCount} partitions: they lose all their events.`)}\n`,
    describeArchive(io, plan),
    ...recoveryWarnings(plan).map(warning => `\n${paint('red', 'WARNING:')} ${warning}\n`),
  ].join('')
}

function whatHappens(
  { action, holder, isFormer }: GroupPlan,
  nameOf: (peerId: string | null) => string,
): string {
  switch (action) {
    case 'keep':
      return 'unchanged'
    case 'recover':
      return `alone on ${nameOf(holder)}${isFormer ? ', which held it EARLIER' : ''}`
    case 'begin-anew':
      return `recreated on ${nameOf(holder)}, EMPTY`
  }
}

function nothingText({ olderCopies }: RecoveryPlan): string {
  const advice = olderCopies.map(
    ({ peerId, path }) =>
      ` ${path} is stale and is not needed: empty it, start it with --bootstrap to join as a new node, and run glyn-node members remove ${peerId}.`,
  )
  return `Nothing was changed: every group has a quorum.${advice.join('')}`
}

function doneText({ groups, lost }: RecoveryPlan): string {
  const count = groups.filter(({ action }) => action !== 'keep').length
  const removed =
    lost.length === 0
      ? ''
      : ` ${lost.map(({ name }) => name).join(', ')} cannot rejoin with the same identity.`
  return `Recovered ${count} of ${groups.length} groups. Start the surviving nodes as usual.${removed} Queries will rebuild their read models.\n${pausedNotice}`
}
