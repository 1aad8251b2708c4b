// Finds the handlers, process managers and consumers that have not handled all events of an aggregate. It runs on the
// leader of the aggregate's partition. A parked event does not count as handled.
import { describeKind } from '../../api/readers/describe-calls.ts'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { parkedCommand } from '../../readers/dead-letters/parked-command.ts'
import { processOf } from '../../readers/process/process-aggregate.ts'
import { type LastEvent, progressWith, type Reader } from '../../readers/reader.ts'
import type { ConsumerReader, LeaderReader, ReaderView } from '../../readers/reader-view.ts'
import type { Reason } from './blocker.ts'

/** Checks the readers that run on this leader, and the work that has no loaded reader. `consumers` excludes those in the global order. */
export async function reasonsOfLeader(
  readers: Pick<ReaderView, 'reactions' | 'unloadedFiles' | 'pendingWork'>,
  last: LastEvent,
  consumers: readonly ConsumerReader[],
): Promise<readonly Reason[]> {
  const pending = async (): Promise<readonly Reason[]> =>
    (await readers.pendingWork(last)).map(({ text, isLag }) => (isLag ? { text, wait: 'lag' } : { text }))
  // Only its own process reads the steps of an instance.
  if (processOf(last.aggregate.type) !== undefined) return await pending()
  const unloaded = readers
    .unloadedFiles()
    .map(file => ({ text: `${file} has not loaded, and may need these events` }))
  const found = await Promise.all([
    ...[...readers.reactions(), ...consumers].map(reader => reasonsOfLeaderReader(reader, last)),
    pending(),
  ])
  return [...unloaded, ...found.flat()]
}

async function reasonsOfLeaderReader(reader: LeaderReader, last: LastEvent): Promise<readonly Reason[]> {
  switch (await progressWith(reader, last)) {
    case 'unknown':
      return [
        {
          text: `${describeKind(reader)} ${reader.name} is starting on this partition, and its checkpoint is not known yet`,
          wait: 'lag',
        },
      ]
    case 'behind': {
      const [failing] = reader.owner(last.partition)?.failing() ?? []
      const text = describeBehind(reader, last.aggregate)
      if (failing === undefined) return [{ text, wait: 'lag' }]
      return [{ text: `${text}: it fails at ${failing.event} (${failing.message})` }]
    }
    case 'parked':
      return [{ text: describeParked(reader, last.aggregate) }]
    case 'done':
      return []
  }
}

/** Checks a consumer in the global order. Its checkpoints are stored in another partition, so pass one of `reportedConsumers`. */
export async function reasonsOfOrderedConsumer(
  consumer: Reader,
  last: LastEvent,
): Promise<readonly Reason[]> {
  switch (await progressWith(consumer, last)) {
    case 'unknown':
      return [{ text: `consumer ${consumer.name}: its position is not known yet` }]
    case 'behind':
      return [{ text: describeBehind(consumer, last.aggregate), wait: 'lag' }]
    case 'parked':
      return [{ text: describeParked(consumer, last.aggregate) }]
    case 'done':
      return []
  }
}

const describeBehind = (reader: Reader, aggregate: AggregateKey): string =>
  `${describeKind(reader)} ${reader.name} has not handled all events of ${aggregateName(aggregate)}`

const describeParked = (reader: Reader, aggregate: AggregateKey): string =>
  `${describeKind(reader)} ${reader.name} has parked events of ${aggregateName(aggregate)}: ${parkedCommand(reader.kind, reader.name)}, then retry or drop them`
