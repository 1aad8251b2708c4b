// `consumers` manages named consumers (external programs that share the events) and shows their lag and parked events.
import { Command } from 'commander'
import type { ConsumerStatus } from '../../api/consumers-api.ts'
import { subscribeOptions } from '../../api/subscribe-options.ts'
import { suggesting } from '../../api/suggest.ts'
import { GlynError } from '../../core/errors.ts'
import { formatDuration } from '../../core/format.ts'
import { asCalled } from '../as-called.ts'
import { addDeadLetterCommands, type DeadLetterCommandSpec } from '../dead-letters.ts'
import { type CommandContext, isNotStopped, write, writeJson, writeLine } from '../io.ts'
import { addFlags } from '../option-flags.ts'
import { parseCount } from '../parse-arguments.ts'
import { showText } from '../show-value.ts'
import { formatTable } from '../table.ts'
import { addTargetOptions, type TargetFlags, withControlClient } from '../target.ts'

const examples = `
Examples:
  $ glyn-node consumers                                       all of them, and how far they are
  $ glyn-node consumers create invoices --type bank_account   events of this type that happen from now on
  $ glyn-node consume invoices -- ./send-invoice              a program that works on them
  $ glyn-node consumers parked invoices                       events that it failed at too often
  $ glyn-node consumers retry invoices acc-1                  hands them out again`

const createExamples = `
Examples:
  $ glyn-node consumers create invoices
  $ glyn-node consumers create invoices --from start --type bank_account --event CustomerDepositedCash
  $ glyn-node consumers create invoices --from 2026-12-24T18:00:00Z
  $ glyn-node consumers create bills --from 1:4711,2:4290    where another one is: its token in consumers --json

The same command again changes nothing. consumers reset changes what it gets.`

const resetExamples = `
Examples:
  $ glyn-node consumers reset invoices --from start                       begins again, and forgets what it has parked
  $ glyn-node consumers reset invoices --event Deposited --event Closed   goes on where it is, and gets these from there on
  $ glyn-node consumers reset invoices --event Deposited --event Closed --backfill Closed   first gets the earlier ones of these`

const attemptsMax = 1_000_000

type Flags = TargetFlags & { readonly json?: boolean }

interface AskFlags {
  readonly yes?: boolean
}

interface CreateFlags extends Flags {
  readonly order?: 'cluster'
  readonly from?: string
  readonly type?: readonly string[]
  readonly event?: readonly string[]
  readonly maxAttempts?: string
}

export function createConsumersCommand(context: CommandContext): Command {
  const { io } = context
  const consumers = new Command('consumers')
    .description('Shows named consumers: programs outside of the cluster that share the work of its events.')
    .option('--json', 'JSON for programs')
    .allowExcessArguments()
    .addHelpText('after', examples)
  addTargetOptions(consumers).action(async (flags: Flags) => {
    const [other] = consumers.args
    if (other !== undefined) {
      const names = consumers.commands.map(command => command.name()).join(', ')
      const text = `consumers has no command ${JSON.stringify(other)}; allowed: ${names}, or nothing to list them`
      throw new GlynError('INVALID_ARGUMENT', text)
    }
    await withControlClient(io, flags, async client => {
      const found = await client.consumers.list()
      if (flags.json === true) return await writeJson(io.stdout, found)
      const none = asCalled(io, 'no consumers; glyn-node consumers create makes one\n')
      await write(io.stdout, found.length === 0 ? none : tableOf(context, found))
    })
  })
  consumers
    .addCommand(createCreateCommand(context))
    .addCommand(createResetCommand(context))
    .addCommand(createRemoveCommand(context))
  return addDeadLetterCommands(consumers, context, deadLetters)
}

const deadLetters: DeadLetterCommandSpec = {
  owner: 'consumer',
  listed: 'parked',
  list: {
    description: 'Lists events that consumers failed at too often. Later events of their aggregates wait.',
    examples: `
Examples:
  $ glyn-node consumers parked               of every consumer
  $ glyn-node consumers parked invoices`,
  },
  retry: {
    description: 'Hands parked events out again, and then what waits behind them.',
    examples: `
Examples:
  $ glyn-node consumers retry invoices bank_account/acc-1/7     this event
  $ glyn-node consumers retry invoices acc-1                    that of this aggregate
  $ glyn-node consumers retry invoices --all`,
  },
  drop: {
    description: 'Gives up parked events for ever. What waits behind them is handed out.',
    examples: `
Examples:
  $ glyn-node consumers drop invoices acc-1
  $ glyn-node consumers drop invoices --all --yes`,
  },
  chosenBy: 'an event (bank_account/acc-1/7) or an aggregate (acc-1)',
  retried: 'handed out again',
  timeout: '10s',
  toJson: (consumer, events) => ({ consumer, events }),
  isBareJson: true,
  dropsUnasked: true,
}

function tableOf({ io }: CommandContext, found: readonly ConsumerStatus[]): string {
  const rows = found.map(each => [
    each.name,
    each.state,
    String(each.lag),
    // A node of an earlier release does not report `lagSeconds`.
    each.lag === 0 || each.lagSeconds === undefined ? '' : formatDuration(each.lagSeconds * 1000),
    String(each.leased),
    String(each.parked),
    formatDuration(each.silentSeconds * 1000),
    showText(each.lastError?.message ?? ''),
  ])
  const head = ['consumer', 'state', 'behind', 'late', 'at work on', 'parked', 'last asked', 'last error']
  return formatTable(io, head, rows)
}

const collect = (value: string, before: readonly string[] | undefined): string[] => [...(before ?? []), value]

const filterOf = ({ type, event }: Record<'type' | 'event', readonly string[] | undefined>) => ({
  ...(type === undefined ? {} : { aggregateTypes: type }),
  ...(event === undefined ? {} : { eventTypes: event }),
})

function createCreateCommand(context: CommandContext): Command {
  const { io } = context
  const create = new Command('create')
  addFlags(create, { order: subscribeOptions.order })
  return create
    .description('Creates a consumer.')
    .argument('<name>', 'its name')
    .option('--from <place>', 'start, now, a token, or a time (default: now)')
    .option('--type <type>', 'only events of aggregates of this type; may come several times', collect)
    .option('--event <type>', 'only events of this type; may come several times', collect)
    .option('--max-attempts <count>', 'an event that fails so often is parked (default: 10)')
    .addHelpText('after', createExamples)
    .action(async (name: string, _: object, command: Command) => {
      const { from, type, event, order, maxAttempts, ...flags } = command.optsWithGlobals<CreateFlags>()
      const consumer = {
        ...(from === undefined ? {} : { from }),
        filter: filterOf({ type, event }),
        ...(order === undefined ? {} : { order }),
        ...(maxAttempts === undefined
          ? {}
          : { maxAttempts: parseCount('--max-attempts', maxAttempts, attemptsMax) }),
      }
      await withControlClient(io, flags, async client => {
        const created = await client.consumers.create(name, consumer)
        if (flags.json === true) return await writeJson(io.stdout, created)
        await write(io.stdout, tableOf(context, [created]))
      })
    })
}

function createResetCommand(context: CommandContext): Command {
  const { io } = context
  return new Command('reset')
    .description('A consumer begins again from another place, or goes on where it is and gets other events.')
    .argument('<name>', 'the name of the consumer')
    .option('--from <place>', 'start, now, a token, or a time (default: where it is)')
    .option(
      '--type <type>',
      'from there on only events of aggregates of this type; may come several times',
      collect,
    )
    .option('--event <type>', 'from there on only events of this type; may come several times', collect)
    .option(
      '--backfill <type>',
      'first the earlier events of this type that it has not had; may come several times; all for every type',
      collect,
    )
    .option('--yes', 'do not ask on a terminal')
    .addHelpText('after', resetExamples)
    .action(async (name: string, _: object, command: Command) => {
      const { from, type, event, backfill, yes, ...flags } = command.optsWithGlobals<
        CreateFlags & AskFlags & { readonly backfill?: readonly string[] }
      >()
      if (from === undefined && type === undefined && event === undefined)
        throw new GlynError('INVALID_ARGUMENT', 'consumers reset needs --from <place>, or --type or --event')
      const begins = from === undefined ? '' : `begins again from ${from}, and `
      const asked = `Consumer ${name} ${begins}forgets what it has parked`
      if (yes !== true && !(await isNotStopped(io, asked, { isJson: flags.json === true })))
        throw new GlynError('INVALID_ARGUMENT', 'nothing was changed: the answer was not yes')
      const change = {
        ...(from === undefined ? {} : { from }),
        ...(type === undefined && event === undefined ? {} : { filter: filterOf({ type, event }) }),
        ...(backfill === undefined
          ? {}
          : { backfill: backfill.includes('all') ? (true as const) : backfill }),
      }
      await withControlClient(io, flags, async client => {
        const reset = await suggesting({ ENTITY_NOT_FOUND: name }, client.consumers.reset(name, change))
        if (flags.json === true) return await writeJson(io.stdout, reset)
        await write(io.stdout, tableOf(context, [reset]))
      })
    })
}

function createRemoveCommand({ io }: CommandContext): Command {
  return new Command('remove')
    .description('The cluster forgets a consumer, and how far it was.')
    .argument('<name>', 'the name of the consumer')
    .option('--yes', 'do not ask on a terminal')
    .action(async (name: string, _: object, command: Command) => {
      const flags = command.optsWithGlobals<Flags & AskFlags>()
      const asked = `The cluster forgets consumer ${name}, and how far it was`
      if (flags.yes !== true && !(await isNotStopped(io, asked, { isJson: flags.json === true })))
        throw new GlynError('INVALID_ARGUMENT', 'nothing was removed: the answer was not yes')
      await withControlClient(io, flags, async client => {
        await suggesting({ ENTITY_NOT_FOUND: name }, client.consumers.remove(name))
        if (flags.json === true) return await writeJson(io.stdout, { removed: name })
        await writeLine(io.stdout, `consumer ${name} is removed`)
      })
    })
}
