// `left-behind` lists, hands over or drops the orphaned state of handlers and processes whose files were removed.

import { Command } from 'commander'
import type { LeftBehind } from '../../api/readers/left-behind-api.ts'
import { GlynError } from '../../core/errors.ts'
import { counted } from '../../core/text/counted.ts'
import { refuseOtherCommand } from '../arguments/refuse-other-command.ts'
import { type CommandContext, isWanted, write, writeJson, writeLine } from '../io.ts'
import { formatTable } from '../output/table.ts'
import { addTargetOptions, type TargetFlags, withControlClient } from '../target.ts'

const examples = `
Examples:
  $ glyn-node left-behind

  # Move the timers of a deleted process manager to another one
  $ glyn-node left-behind hand-over process payment payment-deadline

  # Let another handler finish the work of a deleted handler
  $ glyn-node left-behind hand-over handler mail letters

  # Permanently drop what a deleted process manager left behind
  $ glyn-node left-behind drop process payment

If you only renamed a reaction, add \`formerly\` to its definition
instead. See docs/build/changing-an-application.md#what-a-deleted-file-leaves-behind.`

type Flags = TargetFlags & { readonly json?: boolean; readonly yes?: boolean }

export function createLeftBehindCommand({ io }: CommandContext): Command {
  const command = new Command('left-behind')
    .description(
      'Lists the checkpoints, timers and parked events of handlers, activities and process managers whose files were deleted.',
    )
    .option('--json', 'print the result as JSON')
    .allowExcessArguments()
    .addHelpText('after', examples)
  addTargetOptions(command).action(async (flags: Flags) => {
    refuseOtherCommand(command)
    await withControlClient(io, flags, async client => {
      const found = await client.leftBehind.list()
      if (flags.json === true) return await writeJson(io.stdout, found)
      if (found.length === 0) return await writeLine(io.stdout, 'nothing is left behind')
      const rows = found.map(({ kind, name, timers, parked }) => [kind, name, `${timers}`, `${parked}`])
      await write(io.stdout, formatTable(io, ['kind', 'name', 'timers', 'parked events'], rows))
    })
  })
  command
    .command('drop')
    .description(
      'Permanently drops the checkpoint, parked events, timers and refused commands of a deleted reaction.',
    )
    .argument('<kind>', 'handler (also for an activity) or process')
    .argument('<name>', 'the name of the deleted reaction')
    .option('--yes', 'skip the confirmation prompt')
    .action(async (kind: string, name: string, _: object, own: Command) => {
      const flags = own.optsWithGlobals<Flags>()
      const checked = checkKind(kind)
      if (
        flags.yes !== true &&
        !(await isWanted(io, `This permanently drops everything that ${kind} ${name} left behind`))
      )
        throw new GlynError('INVALID_ARGUMENT', 'nothing was dropped, because you did not confirm')
      await withControlClient(io, flags, async client => {
        const dropped = await client.leftBehind.drop(checked, name)
        if (flags.json === true) return await writeJson(io.stdout, dropped)
        await writeLine(io.stdout, `dropped: ${describe(dropped)}`)
      })
    })
  command
    .command('hand-over')
    .description(
      'Transfers the remaining work of a deleted handler, or the timers of a deleted process manager, to another one.',
    )
    .argument('<kind>', 'handler (also for an activity) or process')
    .argument('<name>', 'the name of the deleted reaction')
    .argument('<to>', 'the name of the existing reaction that takes over')
    .action(async (kind: string, name: string, to: string, _: object, own: Command) => {
      const flags = own.optsWithGlobals<Flags>()
      await withControlClient(io, flags, async client => {
        const handedOver = await client.leftBehind.handOver(checkKind(kind), name, { to })
        if (flags.json === true) return await writeJson(io.stdout, handedOver)
        await writeLine(io.stdout, `handed over to ${to}: ${describe(handedOver)}`)
        const left = (await client.leftBehind.list()).find(one => one.kind === kind && one.name === name)
        if (left === undefined) return
        const why = `${to} already has these instances, or they wait for you to retry or drop a failed event`
        await writeLine(
          io.stdout,
          `still left: ${describe(left)}: ${why}. To discard them, run glyn-node left-behind drop ${kind} ${name}`,
        )
      })
    })
  return command
}

const describe = ({ kind, name, timers, parked }: LeftBehind): string =>
  kind === 'process'
    ? `${counted(timers, 'timer')} of process ${name}`
    : `the checkpoint and ${counted(parked, 'parked event')} of handler ${name}`

function checkKind(kind: string): LeftBehind['kind'] {
  if (kind === 'handler' || kind === 'process') return kind
  throw new GlynError('INVALID_ARGUMENT', `kind is ${JSON.stringify(kind)}; allowed: handler, process`)
}
