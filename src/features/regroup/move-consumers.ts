// Translates the position tokens in the definitions of consumers. They matter only for a later reset with a backfill, which
// then repeats events near a boundary rather than skipping them.
import { packToken, parseToken } from '../../core/history/token.ts'
import {
  type ConsumerReading,
  consumersKey,
  filledReadings,
  isTime,
  type StoredConsumer,
} from '../../readers/consumer/consumer.ts'
import type { Boundaries } from './boundaries.ts'
import { locate } from './layout.ts'
import type { NewLogs } from './new-logs.ts'
import type { OldHistory } from './read-history.ts'

/** Must be called before the first event. The returned function writes the definitions. */
export function moveConsumers(old: OldHistory, boundaries: Boundaries, logs: NewLogs): () => void {
  function translate(token: string, side: 'low' | 'high'): () => string {
    if (token === '' || isTime(token)) return () => token
    const positions = parseToken(token)
    const boundary = boundaries.add(
      new Map(old.partitions.map(({ state: { partition } }) => [partition, positions.get(partition) ?? 0])),
    )
    return () => packToken(new Map(logs.partitions.map(partition => [partition, boundary[side](partition)])))
  }

  /** A finished backfill becomes a reading, because it would skip the unfinished events within its new range. */
  function move(consumer: StoredConsumer): () => StoredConsumer {
    const { backfill: _, readings: before = [], ...rest } = consumer
    const start = translate(consumer.start, 'high')
    const readings = [...before, ...filledReadings(consumer)].map(({ filter, after, through }) => {
      const [begin, end] = [translate(after, 'high'), translate(through, 'low')]
      return (): ConsumerReading => ({ filter, after: begin(), through: end() })
    })
    // The current filter applies after the last reading, so an empty one marks where that holds for all events.
    const current = translate(before.at(-1)?.through ?? '', 'high')
    if (readings.length > 0)
      readings.push(() => ({ filter: rest.filter, after: current(), through: current() }))
    return () => ({
      ...rest,
      start: start(),
      ...(readings.length > 0 && { readings: readings.map(reading => reading()) }),
    })
  }

  const all = Object.values(old.consumers.byName).sort((one, other) => one.generation - other.generation)
  // The list takes its generation from the last definition, so all of them are written again.
  const moved = all.some(({ start, readings }) => start !== '' || readings !== undefined) ? all.map(move) : []
  return () => {
    for (const consumer of moved)
      logs.write(
        locate(old.settings, consumersKey),
        consumersKey,
        { type: 'Created', data: consumer() },
        old.consumersSequence,
      )
  }
}
