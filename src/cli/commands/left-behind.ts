// `left-behind` lists, hands over or drops the orphaned state of handlers and processes whose files were removed.
import { Command } from 'commander'
import type { LeftBehind } from '../../api/left-behind-api.ts'
import { GlynError } from '../../core/errors.ts'
import { type CommandContext, isWanted, write, writeJson, writeLine } from '../io.ts'
import { formatTable } from '../table.ts'
import { addTargetOptions, type TargetFlags, withControlClient } from '../target.ts'

const examples = `
Examples:
  $ glyn-node left-behind
  $ glyn-node left-behind hand-over process payment payment-deadline   its timers go on in the other one
  $ glyn-node left-behind hand-over handler mail letters               the other one does what is left to do
  $ glyn-node left-behind drop process payment                         timers, places and parked events are gone for ever

If the other one is the same under another name, and is new, write formerly in its definition instead.`

type Flags = TargetFlags & { readonly json?: boolean; readonly yes?: boolean }

export function createLeftBehindCommand({ io }: CommandContext): Command {
  const command = new Command('left-behind')
    .description('Shows what handlers and processes have left whose files are gone.')
    .option('--json', 'JSON for programs')
    .allowExcessArguments()
    .addHelpText('after', examples)
  addTargetOptions(command).action(async (flags: Flags) => {
    const [other] = command.args
    if (other !== undefined) {
      const text = `left-behind has no command ${JSON.stringify(other)}; allowed: drop, hand-over, or nothing to list it`
      throw new GlynError('INVALID_ARGUMENT', text)
    }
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
    .description('Gives it up for ever: place, parked events, timers, refused commands.')
    .argument('<kind>', 'handler or process')
    .argument('<name>', 'the name of the one that is gone')
    .option('--yes', 'do not ask on a terminal')
    .action(async (kind: string, name: string, _: object, own: Command) => {
      const flags = own.optsWithGlobals<Flags>()
      const checked = checkKind(kind)
      if (flags.yes !== true && !(await isWanted(io, `What ${kind} ${name} has left is gone for ever then`)))
        throw new GlynError('INVALID_ARGUMENT', 'nothing was dropped: the answer was not yes')
      await withControlClient(io, flags, async client => {
        const dropped = await client.leftBehind.drop(checked, name)
        if (flags.json === true) return await writeJson(io.stdout, dropped)
        await writeLine(io.stdout, `dropped: ${describe(dropped)}`)
      })
    })
  command
    .command('hand-over')
    .description('Another handler does what is left, or another process takes over the timers.')
    .argument('<kind>', 'handler or process')
    .argument('<name>', 'the name of the one that is gone')
    .argument('<to>', 'the name of the other one, which has a file')
    .action(async (kind: string, name: string, to: string, _: object, own: Command) => {
      const flags = own.optsWithGlobals<Flags>()
      await withControlClient(io, flags, async client => {
        const handedOver = await client.leftBehind.handOver(checkKind(kind), name, { to })
        if (flags.json === true) return await writeJson(io.stdout, handedOver)
        await writeLine(io.stdout, `handed over to ${to}: ${describe(handedOver)}`)
        const left = (await client.leftBehind.list()).find(one => one.kind === kind && one.name === name)
        if (left === undefined) return
        const why = `${to} knows these cases already, or their instances wait for you`
        await writeLine(
          io.stdout,
          `still left: ${describe(left)}: ${why}. glyn-node left-behind drop ${kind} ${name} gives them up`,
        )
      })
    })
  return command
}

const describe = ({ kind, name, timers, parked }: LeftBehind): string =>
  kind === 'process'
    ? `${timers} timers of process ${name}`
    : `the place and ${parked} parked events of handler ${name}`

function checkKind(kind: string): LeftBehind['kind'] {
  if (kind === 'handler' || kind === 'process') return kind
  throw new GlynError('INVALID_ARGUMENT', `kind is ${JSON.stringify(kind)}; allowed: handler, process`)
}
