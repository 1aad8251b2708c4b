// Reads the snapshot and the history statistics of an aggregate on its leader.

import type { AggregateBinding, AggregateHost } from '../../aggregates/aggregate-host.ts'
import type { Quarantine } from '../../aggregates/quarantine.ts'
import type { AggregateSnapshot, AggregateStats } from '../../api/status/inspection.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import type { PartitionEngine } from '../../replication/partition-engine.ts'
import { readWithFetch } from '../../store/read-with-fetch.ts'
import type { LocalStore, Snapshot } from '../../store/store.ts'
import type { SubjectCipher } from '../../store/subject-cipher.ts'
import type { ReadBudget } from '../../time/read-budget.ts'

/** Bytes are not counted for longer histories, because reading them could take minutes. */
const countedEventsMax = 100_000
const pageEvents = 1000
/** The number of aggregates scanned for one page of a listing. */
const listedMax = 500

export interface InspectorInit {
  readonly host: AggregateHost
  readonly engine: PartitionEngine
  readonly store: LocalStore
  readonly readBudget: ReadBudget
  readonly quarantine: Quarantine
  readonly aggregates: ReadonlyMap<string, AggregateBinding>
  readonly cipher: Pick<SubjectCipher, 'openState'>
  readonly partitionOf: (aggregate: AggregateKey) => number
  readonly self: string
  readonly name: string
}

/** Serves the partitions that this node leads, and throws NOT_LEADER for all others. */
export interface AggregateInspector {
  snapshot(partition: number, aggregate: AggregateKey): Promise<AggregateSnapshot | null>
  stats(partition: number, aggregate: AggregateKey): Promise<AggregateStats>
  /**
   * Lists a page of the aggregates led by this node that have a snapshot or enough events for one. `next` is null on
   * the last page.
   */
  list(type: string, after: string | null): { readonly ids: readonly string[]; readonly next: string | null }
}

export function createAggregateInspector(init: InspectorInit): AggregateInspector {
  const { host, engine, store, readBudget, quarantine, aggregates } = init

  /**
   * A read barrier: afterwards, everything acknowledged before the call is readable on this node. Throws NOT_LEADER.
   */
  const confirm = (partition: number, aggregate: AggregateKey): Promise<unknown> =>
    host.loadEvents(partition, aggregate, { fromSequence: 1, limit: 1 })

  /** Returns null for a snapshot that was built from erased data. */
  function describe(snapshot: Snapshot): AggregateSnapshot | null {
    const { aggregate, sequence, partition, index, definition, timeMs } = snapshot
    const state = init.cipher.openState(snapshot.state, snapshot)?.state
    if (state === undefined) return null
    const binding = aggregates.get(aggregate.type)
    return {
      aggregate,
      sequence,
      position: { partition, index },
      state: JSON.parse(state) as unknown,
      time: new Date(timeMs).toISOString(),
      definition,
      isCurrent:
        binding !== undefined &&
        binding.definitionId === definition &&
        binding.definition.snapshotEvery !== undefined,
      bytes: Buffer.byteLength(state),
    }
  }

  const read = (partition: number, aggregate: AggregateKey, fromSequence: number, limit: number) =>
    store.readAggregate(aggregate, {
      partition,
      fromSequence,
      throughIndex: engine.status(partition)?.commitIndex ?? 0,
      limit,
    })

  /** Sequences have no gaps, so an exponential search finds the last event. */
  function lastEvent(partition: number, aggregate: AggregateKey) {
    let from = 1
    let last = read(partition, aggregate, 1, 1)[0]
    let step = 1
    while (last !== undefined) {
      const next = read(partition, aggregate, from + step, 1)[0]
      if (next !== undefined) {
        last = next
        from += step
        step *= 2
      } else if (step === 1) break
      else step = Math.max(1, Math.floor(step / 2))
    }
    return last
  }

  async function countBytes(
    partition: number,
    aggregate: AggregateKey,
    { first, through }: Readonly<Record<'first' | 'through', number>>,
  ): Promise<number> {
    let bytes = 0
    for (let from = first; from <= through; from += pageEvents) {
      const limit = Math.min(pageEvents, through - from + 1)
      const page = await readWithFetch(store, () => read(partition, aggregate, from, limit))
      for (const { data, metadata } of page) bytes += Buffer.byteLength(data) + Buffer.byteLength(metadata)
      if (from + pageEvents <= through) await readBudget.nextPage('awaited')
    }
    return bytes
  }

  return {
    async snapshot(partition, aggregate) {
      await confirm(partition, aggregate)
      const found = store.latestSnapshot(aggregate)
      return found === undefined ? null : describe(found)
    },
    async stats(partition, aggregate) {
      await confirm(partition, aggregate)
      const index = engine.status(partition)?.commitIndex ?? 0
      const [first] = await readWithFetch(store, () => read(partition, aggregate, 1, 1))
      const last = await readWithFetch(store, () => lastEvent(partition, aggregate))
      const sequence = last?.sequence ?? 0
      const firstSequence = first?.sequence ?? 1
      const found = store.latestSnapshot(aggregate)
      const described = found === undefined ? null : describe(found)
      const { aggregate: _, state: __, ...snapshot } = described ?? noSnapshot
      return {
        aggregate,
        position: { partition, index },
        leader: { peerId: init.self, name: init.name },
        sequence,
        events: sequence - firstSequence + 1,
        bytes:
          sequence > countedEventsMax
            ? null
            : await countBytes(partition, aggregate, { first: firstSequence, through: sequence }),
        firstTime: timeOf(first),
        lastTime: timeOf(last),
        snapshot: described === null ? null : snapshot,
        pending: host.pendingOf(partition, aggregate).count,
        quarantined: quarantine.of(aggregate) ?? null,
      }
    },
    list(type, after) {
      const every = aggregates.get(type)?.definition.snapshotEvery ?? Number.POSITIVE_INFINITY
      const leads = new Set(
        engine.partitions().filter(partition => engine.status(partition)?.canServe === true),
      )
      const found = store.aggregates({
        type,
        ...(after === null ? {} : { after: { type, id: after } }),
        limit: listedMax,
        commitIndexOf: partition => engine.status(partition)?.commitIndex ?? 0,
      })
      const ids = found
        .filter(key => leads.has(init.partitionOf(key)))
        .filter(key => key.sequence >= every || store.latestSnapshot(key) !== undefined)
        .map(({ id }) => id)
      return { ids, next: found.length < listedMax ? null : (found.at(-1)?.id ?? null) }
    },
  }
}

const timeOf = (event: { readonly timeMs: number } | undefined): string | null =>
  event === undefined ? null : new Date(event.timeMs).toISOString()

const noSnapshot: AggregateSnapshot = {
  aggregate: { type: '', id: '' },
  sequence: 0,
  position: { partition: 0, index: 0 },
  state: null,
  time: '',
  definition: '',
  isCurrent: false,
  bytes: 0,
}
