// Reads snapshots and aggregate statistics from a shared store. Any node can serve these requests.

import type { AggregateBinding, AggregateHost } from '../../aggregates/aggregate-host.ts'
import type { Quarantine } from '../../aggregates/quarantine.ts'
import type { AggregateSnapshot, InspectionApi } from '../../api/status/inspection.ts'
import type { ClusterState } from '../../cluster/cluster-state.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { checkAggregateKey } from '../../core/aggregate/names.ts'
import { GlynError } from '../../core/errors.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import type { LeaderTable } from '../../registry/leader-table.ts'
import type { SharedSnapshot, SharedStore } from '../../store/shared-store.ts'

/** Bytes are not counted for longer histories, because reading them could take minutes. */
const countedEventsMax = 100_000
const pageEvents = 1000

export interface SharedInspectionNeeds {
  readonly aggregates: ReadonlyMap<string, AggregateBinding>
  readonly host: Pick<AggregateHost, 'pendingOf'>
  readonly quarantine: Pick<Quarantine, 'of'>
  readonly table: Pick<LeaderTable, 'leaderOf'>
  readonly state: () => ClusterState
  readonly partitionOf: (aggregate: AggregateKey) => number
}

export function createSharedInspection(needs: SharedInspectionNeeds, store: SharedStore): InspectionApi {
  const { aggregates } = needs

  const eventAt = async (aggregate: AggregateKey, sequence: number): Promise<StoredEvent | undefined> =>
    sequence < 1 ? undefined : (await store.readStream(aggregate, { fromSequence: sequence, limit: 1 }))[0]

  async function snapshotOf(aggregate: AggregateKey): Promise<AggregateSnapshot | null> {
    const found = await store.latestSnapshot(aggregate)
    return found === undefined ? null : describe(found, await eventAt(aggregate, found.sequence))
  }

  function describe(found: SharedSnapshot, last: StoredEvent | undefined): AggregateSnapshot {
    const { aggregate, sequence, state, definition, timeMs } = found
    const binding = aggregates.get(aggregate.type)
    return {
      aggregate,
      sequence,
      position: { partition: needs.partitionOf(aggregate), index: last?.index ?? 0 },
      state: JSON.parse(state) as unknown,
      time: new Date(timeMs).toISOString(),
      definition,
      isCurrent:
        last?.sequence === sequence &&
        binding?.definitionId === definition &&
        binding.definition.snapshotEvery !== undefined,
      bytes: Buffer.byteLength(state),
    }
  }

  async function bytesOf(aggregate: AggregateKey, sequence: number): Promise<number> {
    let bytes = 0
    for (let from = 1; from <= sequence; from += pageEvents) {
      const limit = Math.min(pageEvents, sequence - from + 1)
      for (const { data, metadata } of await store.readStream(aggregate, { fromSequence: from, limit }))
        bytes += Buffer.byteLength(data) + Buffer.byteLength(metadata)
    }
    return bytes
  }

  return {
    async latestSnapshot(type, id) {
      const aggregate = { type, id }
      checkAggregateKey(aggregate)
      return await snapshotOf(aggregate)
    },
    async aggregateStats(type, id) {
      const aggregate = { type, id }
      checkAggregateKey(aggregate)
      const partition = needs.partitionOf(aggregate)
      const { leader } = needs.table.leaderOf(partition)
      if (leader === null)
        throw new GlynError('UNAVAILABLE', `no leader of partition ${partition} is currently known`)
      const [sequence = 0] = await store.sequences([aggregate])
      const first = await eventAt(aggregate, Math.min(1, sequence))
      const last = await eventAt(aggregate, sequence)
      const found = await snapshotOf(aggregate)
      const { aggregate: _, state: __, ...snapshot } = found ?? { aggregate, state: null }
      return {
        aggregate,
        position: { partition, index: last?.index ?? 0 },
        leader: { peerId: leader, name: needs.state().nodes.get(leader)?.name ?? leader.slice(-6) },
        sequence,
        events: sequence,
        bytes: sequence > countedEventsMax ? null : await bytesOf(aggregate, sequence),
        firstTime: timeOf(first),
        lastTime: timeOf(last),
        snapshot: found === null ? null : (snapshot as Omit<AggregateSnapshot, 'aggregate' | 'state'>),
        pending: needs.host.pendingOf(partition, aggregate).count,
        quarantined: needs.quarantine.of(aggregate) ?? null,
      }
    },
    rebuildSnapshots: () =>
      Promise.reject(
        new GlynError(
          'INVALID_ARGUMENT',
          `snapshots in a shared store cannot be rebuilt on request; delete them in ${store.location}, and each is recreated when it is next due`,
        ),
      ),
  }
}

const timeOf = (event: StoredEvent | undefined): string | null =>
  event === undefined ? null : new Date(event.timeMs).toISOString()
