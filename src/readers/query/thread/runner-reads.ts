// Reads batches for a runner: from the routed events if they continue at its checkpoint, otherwise directly from the log
// file if possible, and otherwise through the host.

import { hasCode } from '../../../core/errors.ts'
import { type EventFilter, type RenamedTypes, toStoredFilter } from '../../../core/event-filter.ts'
import { withFault } from '../../../core/faults.ts'
import { HistoryOffloaded } from '../../../core/history-offloaded.ts'
import type { EntryRef, StoredEvent } from '../../../core/record.ts'
import { toEventEnvelope } from '../../../store/event-envelope.ts'
import { createKeptPages } from '../../../store/kept-pages.ts'
import type { EventUpcaster } from '../../upcast-events.ts'
import type { LogFileReader } from '../query.ts'
import type { FromRunner, ToRunner } from '../runner-messages.ts'
import type { Batch } from './batch.ts'
import { createBatchSize } from './batch-size.ts'
import type { RoutedPages } from './routed-pages.ts'

export interface RunnerReads {
  /** Uses this reader for everything that the log file holds. `close` also closes the reader. */
  use(reader: LogFileReader): void
  /**
   * Reads the next entries of a partition: about `limit` events, or one entry if `limit` is 1. Entries up to `readable`
   * are in the log file. Rejects if the source fails or the reads are cancelled.
   */
  read(
    partition: number,
    range: {
      readonly afterIndex: number
      readonly readable: number
      readonly limit: number
      /** The entry at `afterIndex`, if the source can lose entries. */
      readonly last: EntryRef | undefined
      /** Set only for a query that reads in global order. */
      readonly turn?: Turn | undefined
    },
  ): Promise<Batch>
  /** Like `read`, but returns undefined unless the routed events continue at `afterIndex`. */
  readRouted(
    partition: number,
    range: { readonly afterIndex: number; readonly limit: number },
  ): Batch | undefined
  /** The number of events that fit in memory at once, based on their recent size. */
  eventsMax(): number
  /** Reads the cuts after this index of partition 1. */
  readCuts(afterIndex: number): Promise<Pick<Range, 'events' | 'throughIndex'>>
  /** Handles the host's reply to a read. */
  receive(message: Extract<ToRunner, { type: 'events' | 'read-failed' }>): void
  /** Rejects all pending reads. */
  cancel(): void
  close(): void
}

export interface Turn {
  /** The last index of this turn. */
  readonly throughIndex: number
  /** The number of partitions. They share the memory for events that are read ahead for later turns. */
  readonly partitions: number
}

interface Range {
  readonly events: readonly StoredEvent[]
  readonly throughIndex: number
  readonly renamed?: RenamedTypes | undefined
  readonly last?: EntryRef | undefined
}

/** The maximum number of events per request to the host, which may have to fetch them from another node. */
const askedEventsMax = 500

/** The minimum read-ahead per partition in global order, subject to `keptBatchesMax`. */
const keptEventsMin = 20
/** The approximate limit of the read-ahead of all partitions together, in batches. It matters for large events. */
const keptBatchesMax = 16

/** The maximum number of entries that one filtered read scans. */
const filteredEntriesMax = 100_000

export function createRunnerReads(init: {
  post(message: FromRunner): void
  nextId(): number
  readonly routed: Pick<RoutedPages, 'take'>
  /** Per batch; fewer where they are large. */
  readonly eventsMax: number
  /** Of the query: what it keeps out need not be read. */
  readonly filter?: EventFilter | undefined
  /** The query's own upcasters. Every batch passes through them, wherever its events come from. */
  readonly upcaster: Pick<EventUpcaster, 'upcast' | 'renamed'> | undefined
}): RunnerReads {
  const { filter, upcaster } = init
  const stored = filter && toStoredFilter(filter, upcaster?.renamed)
  const upcast = (range: Range): Range =>
    upcaster === undefined
      ? range
      : { ...range, events: upcaster.upcast(range.events), renamed: range.renamed ?? upcaster.renamed }
  const size = createBatchSize({ eventsMax: init.eventsMax })
  const waiting = new Map<number, { resolve(range: Range): void; reject(error: unknown): void }>()
  const kept = createKeptPages()
  let reader: LogFileReader | undefined

  const ask = (id: number, question: FromRunner): Promise<Range> => {
    const range = new Promise<Range>((resolve, reject) => waiting.set(id, { resolve, reject }))
    init.post(question)
    return range
  }

  const readRange = async (
    partition: number,
    { afterIndex, readable, limit, last }: Parameters<RunnerReads['read']>[1],
  ): Promise<Range> => {
    const routed = init.routed.take(partition, afterIndex, limit)
    if (routed !== undefined) return routed
    if (reader !== undefined && readable > afterIndex) {
      const throughIndex =
        filter === undefined ? readable : Math.min(readable, afterIndex + filteredEntriesMax)
      try {
        const page = reader.readPartition(partition, { afterIndex, throughIndex, limit, filter: stored })
        if (page.throughIndex > afterIndex) return page
      } catch (error) {
        // The host fetches an archived range, or a key that has not arrived yet. Later reads use the log file again.
        if (!(error instanceof HistoryOffloaded) && !hasCode(error, 'KEY_UNAVAILABLE')) throw error
      }
    }
    const id = init.nextId()
    const asked = { partition, afterIndex, limit: Math.min(limit, askedEventsMax), last, filter }
    return ask(id, { type: 'read', id, ...asked })
  }

  const readMore = async (partition: number, range: Parameters<typeof readRange>[1]): Promise<Range> => {
    const found = await readRange(partition, range)
    size.learn(found.events)
    return found
  }

  return {
    use(opened) {
      reader = opened
    },
    async read(partition, range) {
      const { turn } = range
      const limit = Math.min(range.limit, size.limit())
      const share = size.limit() / (turn?.partitions ?? 1)
      const keptLimit = Math.ceil(Math.min(Math.max(keptEventsMin, share), keptBatchesMax * share))
      const found =
        turn === undefined
          ? await readMore(partition, { ...range, limit })
          : await kept.take(partition, { ...range, ...turn, limit }, () =>
              readMore(partition, { ...range, limit: keptLimit }),
            )
      const batch = toBatch({ partition, afterIndex: range.afterIndex }, upcast(found), limit)
      if (batch.throughIndex > range.afterIndex) return batch
      throw new Error(`nothing beyond ${range.afterIndex} can be read, though more is committed`)
    },
    readRouted(partition, { afterIndex, limit }) {
      const page = init.routed.take(partition, afterIndex, limit)
      return page && toBatch({ partition, afterIndex }, upcast(page), limit)
    },
    eventsMax: size.limit,
    readCuts(afterIndex) {
      const id = init.nextId()
      return ask(id, { type: 'read-cuts', id, afterIndex })
    },
    receive(message) {
      const read = waiting.get(message.id)
      waiting.delete(message.id)
      if (message.type === 'events') read?.resolve(message)
      else read?.reject(withFault(new Error(message.error.message), message.error.fault))
    },
    cancel() {
      for (const read of waiting.values()) read.reject(new Error('the query is closing'))
      waiting.clear()
    },
    close: () => reader?.close(),
  }
}

/** With a limit of 1, the batch is cut to one entry even if the source returned more. */
function toBatch(
  { partition, afterIndex }: Pick<Batch, 'partition' | 'afterIndex'>,
  { events, throughIndex, renamed, last }: Range,
  limit: number,
): Batch {
  const firstIndex = events[0]?.index
  const isCut = limit === 1 && firstIndex !== undefined
  const own = isCut ? events.filter(({ index }) => index === firstIndex) : events
  return {
    partition,
    afterIndex,
    events: own.map(toEventEnvelope),
    throughIndex: isCut ? firstIndex : throughIndex,
    renamed,
    last,
  }
}
