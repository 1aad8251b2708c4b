// `events` prints the history of one aggregate or of all aggregates. With --follow, it also prints new events.
import { Socket } from 'node:net'
import { Command } from 'commander'
import { suggesting } from '../../api/input/suggest.ts'
import { fromSent, streamOptions } from '../../api/streams/subscribe-options.ts'
import type { PeerClient } from '../../client/peer-client.ts'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import { GlynError } from '../../core/errors.ts'
import type { EventEnvelope } from '../../core/events/event.ts'
import type { SubscriptionFilter } from '../../core/events/event-filter.ts'
import { stringifyStored } from '../../core/json/deep-json.ts'
import { addFlags, readFlags } from '../arguments/option-flags.ts'
import { parseCount } from '../arguments/parse-arguments.ts'
import { untilStopped } from '../exit/stopping.ts'
import { type CommandContext, createPaint, type Io, writeJson, writeLine } from '../io.ts'
import {
  addPeerOptions,
  addTargetOptions,
  type TargetFlags,
  withMemberClient,
  withPooledClient,
} from '../target.ts'

const examples = `
Examples:
  $ glyn-node events bank_account acc-1

  # Start at sequence 10
  $ glyn-node events bank_account acc-1 --from 10

  # Follow the new events of all aggregates
  $ glyn-node events --follow --from now --json

  # Start after a position token
  $ glyn-node events --from 3:17,5:2

  # Print the events of one person, for an access request
  $ glyn-node events --subject customer-17 --json

The events of one aggregate are printed in sequence, and those of one partition
in log order. By default, causes are printed before their effects.

Exit code: 5 if the aggregate has no events, or the subject is unknown or forgotten.`

/** The number of events per request. */
const pageEvents = 500

interface EventsFlags extends TargetFlags {
  readonly subject?: string
  readonly from?: string
  readonly follow?: boolean
  readonly json?: boolean
}

interface Reading {
  /** The subscription options that the flags set. */
  readonly options: object
  readonly io: Io
  readonly client: PeerClient
  readonly flags: EventsFlags
  readonly signal: AbortSignal
}

export function createEventsCommand({ io }: CommandContext): Command {
  const command = new Command('events')
    .description('Shows the events of an aggregate, or of all aggregates.')
    .argument('[type]', 'the aggregate type (default: all types)')
    .argument('[id]', 'the aggregate id (default: all aggregates of the type)')
    .option(
      '--from <position>',
      'where to start: start, now, a position token, or a sequence if you name an id (default: start)',
    )
    .option('--subject <name>', 'print the events that are encrypted for this person, in all aggregates')
    .option('--follow', 'keep printing new events until stopped')
    .option('--json', 'print one JSON object per line')
    .addHelpText('after', examples)
  addFlags(command, streamOptions)
  return addPeerOptions(addTargetOptions(command)).action(
    async (type: string | undefined, id: string | undefined, flags: EventsFlags) => {
      if (flags.subject !== undefined) return await readSubject(io, flags.subject, { ...flags, type })
      const stop = new AbortController()
      const unsubscribe = io.onStopSignal(() => stop.abort())
      try {
        await withMemberClient(io, flags, async client => {
          const options = readFlags(streamOptions, flags)
          const reading: Reading = { io, client, flags, options, signal: stop.signal }
          if (type !== undefined && id !== undefined) await readAggregate(reading, type, id)
          else
            await readStream(reading, {
              from: flags.from,
              filter: type === undefined ? {} : { aggregateTypes: [type] },
            })
        })
      } finally {
        io.stdout.uncork()
        unsubscribe()
      }
    },
  )
}

async function readSubject(
  io: Io,
  subject: string,
  flags: EventsFlags & { readonly type: string | undefined },
): Promise<void> {
  const { type, from, follow, peer } = flags
  const [option] = Object.keys({
    ...readFlags(streamOptions, flags),
    ...(from && { from }),
    ...(follow && { follow }),
    ...(peer && { peer }),
  })
  const needless = type === undefined ? option && `--${option}` : 'the type and the id'
  if (needless !== undefined)
    throw new GlynError(
      'INVALID_ARGUMENT',
      `--subject prints all stored events of a person, from one node; leave out ${needless}`,
    )
  // Imported lazily, because tables load further packages.
  const { printSubjectEvents } = await import('../history/subject-events.ts')
  await untilStopped(io, 'the output is incomplete', signal =>
    withPooledClient(io, flags, client =>
      printSubjectEvents(io, client, subject, { isJson: flags.json === true, signal }),
    ),
  )
}

/** Prints events from a position in the stream, indefinitely with --follow. */
async function readStream(
  { io, client, flags, options, signal }: Reading,
  { from = 'start', filter }: { readonly from?: string | undefined; readonly filter: SubscriptionFilter },
): Promise<void> {
  const until = flags.follow === true ? {} : { until: 'now' }
  let shown = 0
  for await (const event of client.subscribe({
    ...fromSent({ ...options, ...filter, from, ...until }),
    signal,
  })) {
    shown += 1
    await print(io, flags, event)
  }
  // An unknown type is not an error, because a type keeps its history after its file is removed.
  if (shown === 0 && flags.follow !== true && flags.json !== true) {
    const { aggregateTypes: [type] = [], aggregateId: id } = filter
    const named = id === undefined ? `type ${JSON.stringify(type)}` : `${type} ${JSON.stringify(id)}`
    const of = type === undefined ? '' : ` of ${named}`
    await writeLine(io.stderr, `no events${of}${flags.from === undefined ? '' : ` from ${flags.from} on`}`)
  }
}

/** Distinguishes a sequence from a stream position, which is a keyword or contains a colon. */
const isSequence = (from: string | undefined): from is string =>
  from !== undefined && !['start', 'now'].includes(from) && !from.includes(':')

async function readAggregate(reading: Reading, type: string, id: string): Promise<void> {
  const { io, client, flags, options, signal } = reading
  const first = isSequence(flags.from) ? parseCount('--from', flags.from, 1e15) : 1
  const read = (fromSequence: number, limit: number) =>
    suggesting({ UNKNOWN_AGGREGATE_TYPE: type }, client.loadEvents(type, id, { fromSequence, limit, signal }))
  const from = isSequence(flags.from) ? undefined : flags.from
  if (flags.follow === true || from !== undefined || Object.keys(options).length > 0) {
    // Fail early for an unknown type, for which the subscription would wait indefinitely.
    await read(first, 1)
    const filter = { aggregateTypes: [type], aggregateId: id, fromSequence: first }
    await readStream(reading, { from, filter })
    return
  }
  let next = first
  for (;;) {
    const events = await read(next, pageEvents)
    for (const event of events) await print(io, flags, event)
    next = (events.at(-1)?.sequence ?? next - 1) + 1
    if (events.length < pageEvents) break
  }
  if (next === 1)
    throw new GlynError(
      'ENTITY_NOT_FOUND',
      `${type} ${JSON.stringify(id)} not found: it has no events. Check the type and the id`,
    )
  if (next === first && flags.json !== true) await writeLine(io.stderr, `no events from sequence ${first} on`)
}

async function print(io: Io, flags: EventsFlags, event: EventEnvelope): Promise<void> {
  // The events of one response share a write to a pipe, which costs as much as everything else for an event.
  if (io.stdout.writableCorked === 0 && io.stdout instanceof Socket) {
    io.stdout.cork()
    process.nextTick(() => io.stdout.uncork())
  }
  if (flags.json === true) return await writeJson(io.stdout, event)
  const paint = createPaint(io, io.stdout)
  const { partition, index } = event.position
  const prefix = paint('dim', `${event.time} ${partition}:${index}`)
  const name = `${aggregateName(event.aggregate)} ${event.id.slice(event.id.lastIndexOf('/') + 1)}`
  await writeLine(io.stdout, `${prefix} ${name} ${paint('bold', event.type)} ${stringifyStored(event.data)}`)
}
