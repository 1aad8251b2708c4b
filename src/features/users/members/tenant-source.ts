// Reads the aggregates of tenants from their leaders. Unlike `loadAggregate`, it reports whether one has ended.
import type { AggregateBinding } from '../../../aggregates/aggregate-code.ts'
import type { CommandPath } from '../../../aggregates/command-path.ts'
import { createLeaderReads } from '../../../aggregates/leader-reads.ts'
import type { TenantSource } from './tenant-states.ts'

/** Long enough for an election. */
const readMsMax = 3000

export function createTenantSource(
  { router, host, remote, partitionOf }: CommandPath,
  aggregates: ReadonlyMap<string, AggregateBinding>,
  onForgotten: TenantSource['onForgotten'],
): TenantSource {
  const reads = createLeaderReads({ router, host: () => host, remote, partitionOf })
  return {
    onForgotten,
    definitionOf: type => aggregates.get(type)?.definition,
    load: tenant => reads.load(tenant, { timeoutMs: readMsMax }),
    sequenceOf: tenant => reads.sequenceOf(tenant, { timeoutMs: readMsMax }),
  }
}
