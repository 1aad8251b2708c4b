// Reads one event from the leader of its partition and upcasts it.

import type { AggregateHost } from '../aggregates/aggregate-host.ts'
import type { RemoteAggregates } from '../aggregates/remote-aggregates.ts'
import type { AggregateKey } from '../core/aggregate/command.ts'
import type { EventLocator, StoredEvent } from '../core/events/record.ts'
import type { Router } from '../registry/router.ts'
import type { EventUpcaster } from './upcast-events.ts'

/**
 * Returns the upcast event or the requested part of it, or nothing if it does not exist. Throws like any call to a
 * leader.
 */
export async function readEvent(
  parts: {
    readonly router: Pick<Router, 'route'>
    readonly host: Pick<AggregateHost, 'loadEvents'>
    readonly remote: Pick<RemoteAggregates, 'loadEvents'>
    readonly partitionOf: (aggregate: AggregateKey) => number
    readonly upcaster: EventUpcaster
  },
  { aggregate, sequence, part }: EventLocator,
  options: { readonly timeoutMs: number; readonly signal: AbortSignal | undefined },
): Promise<readonly StoredEvent[]> {
  const { router, host, remote, upcaster } = parts
  const partition = parts.partitionOf(aggregate)
  const range = { fromSequence: sequence, limit: 1 }
  const found = await router.route({
    partition,
    ...options,
    here: () => host.loadEvents(partition, aggregate, range),
    there: async (peerId, { timeoutMs }) =>
      (await remote.loadEvents(peerId, partition, { aggregate, ...range }, timeoutMs)).events,
  })
  // After the rollback of a split, the whole event stands in for each of its parts.
  const isWanted = (row: StoredEvent): boolean =>
    part === undefined || part === (row.part ?? 1) || row.type === found[0]?.type
  return upcaster.upcast(found).filter(row => row.sequence === sequence && isWanted(row))
}
