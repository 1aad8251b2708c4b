// Reads the aggregates of tenants from their leaders. Unlike `loadAggregate`, it reports whether one has ended.
import type { AggregateBinding } from '../../../aggregates/aggregate-code.ts'
import type { CommandPath } from '../../../aggregates/command-path.ts'
import type { TenantSource } from './tenant-states.ts'

/** Long enough for an election. */
const readMsMax = 3000

export function createTenantSource(
  { router, host, remote, partitionOf }: CommandPath,
  aggregates: ReadonlyMap<string, AggregateBinding>,
  onForgotten: TenantSource['onForgotten'],
): TenantSource {
  return {
    onForgotten,
    definitionOf: type => aggregates.get(type)?.definition,
    load(tenant) {
      const partition = partitionOf(tenant)
      return router.route({
        partition,
        timeoutMs: readMsMax,
        here: () => host.load(partition, tenant),
        there: (peerId, { timeoutMs }) => remote.load(peerId, partition, tenant, timeoutMs),
      })
    },
    sequenceOf(tenant) {
      const partition = partitionOf(tenant)
      return router.route({
        partition,
        timeoutMs: readMsMax,
        here: () => host.sequenceOf(partition, tenant),
        there: (peerId, { timeoutMs }) => remote.sequenceOf(peerId, partition, tenant, timeoutMs),
      })
    },
  }
}
