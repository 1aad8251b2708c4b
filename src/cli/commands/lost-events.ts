// `lost-events`: lists the aggregates that a restore from a damaged archive has quarantined, and releases them.
import { Command } from 'commander'
import type { ControlClient } from '../../client/control-client.ts'
import { executeRetrying } from '../../client/retrying.ts'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { lossAcceptedEventType, lostEventType, removedEventType } from '../../core/aggregate/system-types.ts'
import { GlynError } from '../../core/errors.ts'
import { acceptLossCommand, type Lost } from '../../core/history/lost-events.ts'
import { untilStopped } from '../exit/stopping.ts'
import { type CommandContext, writeJson, writeLine } from '../io.ts'
import { createProgressBar } from '../output/progress-bar.ts'
import { showText } from '../output/show-value.ts'
import { addTargetOptions, type TargetFlags, withPooledClient } from '../target.ts'

const examples = `
Examples:
  $ glyn-node lost-events

  # Release one aggregate from quarantine
  $ glyn-node lost-events accept account acc-1

  # Release all aggregates for which no loss is confirmed
  $ glyn-node lost-events accept --unconfirmed

A released aggregate continues from the events that it still has. Correct its
state with your own commands afterwards. See
docs/runbooks/restore.md#restore-from-a-damaged-archive.`

/** Commands in flight. */
const concurrency = 32

interface Flags extends TargetFlags {
  readonly json?: boolean
  readonly unconfirmed?: boolean
}

interface Affected extends AggregateKey {
  /** The number of events that are known to be lost. With 0, only its last events may be lost. */
  readonly lostEvents: number
}

export function createLostEventsCommand(context: CommandContext): Command {
  const { io } = context
  const command = new Command('lost-events')
    .description(
      'Lists the aggregates that are quarantined because a restore could not recover their events.',
    )
    .option('--json', 'print the result as JSON')
    .addHelpText('after', examples)
  addTargetOptions(command).action((flags: Flags) =>
    withPooledClient(io, flags, async client => {
      const aggregates = await untilStopped(io, 'nothing was changed', signal => findAffected(client, signal))
      if (flags.json === true) return await writeJson(io.stdout, { aggregates })
      for (const aggregate of aggregates) {
        const { lostEvents } = aggregate
        const what =
          lostEvents === 0 ? 'unconfirmed: its last events may be lost' : `lost events: ${lostEvents}`
        await writeLine(io.stdout, `${showText(aggregateName(aggregate))}  ${what}`)
      }
      await writeLine(io.stdout, `Aggregates in quarantine because of lost events: ${aggregates.length}`)
    }),
  )
  return command.addCommand(createAcceptCommand(context))
}

function createAcceptCommand({ io }: CommandContext): Command {
  const command = new Command('accept')
    .description('Accepts the loss, so that the aggregate accepts commands again.')
    .argument('[type]', 'the aggregate type')
    .argument('[id]', 'the aggregate id')
    .option(
      '--unconfirmed',
      'release every aggregate (of this type, if one is named) for which no loss is confirmed',
    )
    .option('--json', 'print the result as JSON')
  return addTargetOptions(command).action(async (type: string | undefined, id: string | undefined) => {
    const flags = command.optsWithGlobals<Flags>()
    if ((id !== undefined) === (flags.unconfirmed === true))
      throw new GlynError(
        'INVALID_ARGUMENT',
        'Name one aggregate with <type> <id>, or use --unconfirmed without an id',
      )
    const bar = createProgressBar(io, 'accept')
    const accepted: AggregateKey[] = []
    await withPooledClient(io, flags, client =>
      untilStopped(io, 'run the command again to release the rest', async signal => {
        const wanted =
          type !== undefined && id !== undefined
            ? [{ type, id }]
            : (await findAffected(client, signal)).filter(
                one => one.lostEvents === 0 && one.type === (type ?? one.type),
              )
        const execute = executeRetrying(client.execute, { mayRetry: ({ retryable }) => retryable })
        const accept = async ({ type, id }: AggregateKey): Promise<void> => {
          const outcome = await execute(type, id, { type: acceptLossCommand, data: {} }, { signal })
          if (outcome.type === 'accepted' && outcome.events.length > 0) accepted.push({ type, id })
        }
        for (let done = 0; done < wanted.length; done += concurrency) {
          bar.update(done, wanted.length, `${done} aggregates`)
          await Promise.all(wanted.slice(done, done + concurrency).map(accept))
        }
      }).finally(() => bar.stop()),
    )
    if (id !== undefined && accepted.length === 0)
      throw new GlynError(
        'ENTITY_NOT_FOUND',
        `${type}/${id} is not quarantined because of lost events. \`glyn-node lost-events\` lists the aggregates that are`,
      )
    if (flags.json === true) await writeJson(io.stdout, { accepted })
    else await writeLine(io.stdout, `Aggregates released from quarantine: ${accepted.length}`)
  })
}

async function findAffected(client: ControlClient, signal: AbortSignal): Promise<readonly Affected[]> {
  const affected = new Map<string, Affected>()
  const filter = { eventTypes: [lostEventType, lossAcceptedEventType, removedEventType] }
  for await (const { aggregate, type, data } of client.subscribe({
    from: 'start',
    until: 'now',
    filter,
    signal,
  })) {
    const name = aggregateName(aggregate)
    const lostEvents = affected.get(name)?.lostEvents ?? 0
    if (type === lostEventType)
      affected.set(name, {
        ...aggregate,
        lostEvents: lostEvents + Number((data as Lost | null)?.isCertain === true),
      })
    else affected.delete(name)
  }
  signal.throwIfAborted()
  return [...affected.values()]
}
