// The port for an operator's changes to a database that commits the log. No node runs while they are made. Its adapters
// are for PostgreSQL, for a Store and for memory.
import type { ClusterSettings } from '../../cluster/cluster-state.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { GlynError } from '../../core/errors.ts'
import type { LogStore, PartitionRow } from '../../log-engine/log-store.ts'
import type { Entry } from '../../raft/entry.ts'

/** Consecutive entries of one partition. There is at least one. */
export interface LogPage {
  readonly partition: number
  readonly entries: readonly Entry[]
}

export interface NewCluster {
  readonly settings: ClusterSettings
  /** The id of its key database, or null. */
  readonly keyStore: string | null
}

export interface Adoption extends NewCluster {
  /** The cluster and the rows that the database must still have. */
  readonly expected: { readonly clusterId: string; readonly partitions: readonly PartitionRow[] }
  /** One page for each partition. That of the controller replaces its log, and the others continue theirs. */
  readonly pages: readonly LogPage[]
}

/** One durable transaction publishes each change. It records the current server, and leaves no leader, node or halt. */
export interface LogAdmin
  extends Pick<LogStore, 'location' | 'cluster' | 'confirm' | 'read' | 'confirmServer' | 'close'> {
  /** Reads all entries of a short aggregate in order, except removed ones. */
  readAggregate(aggregate: AggregateKey): Promise<readonly Pick<Entry, 'index' | 'payload'>[]>
  /**
   * Keeps nodes from forming a cluster here until an upload has succeeded. It can be repeated. Throws {@link notEmpty} if
   * the database has a cluster.
   */
  reserve(): Promise<void>
  /**
   * Creates a cluster with these logs, of which each starts at index 1. `pages` may be called again after a rollback.
   * Throws {@link notEmpty} if the database has a cluster.
   */
  upload(cluster: NewCluster, pages: () => Iterable<LogPage>): Promise<void>
  /** Replaces the cluster. Throws {@link changedMeanwhile} if the database is not as expected. */
  adopt(adoption: Adoption): Promise<void>
}

export const notEmpty = (location: string): GlynError =>
  new GlynError(
    'INVALID_ARGUMENT',
    `store ${location}: it already has a cluster. Restore into an empty store, such as a new schema, table or file`,
  )

export const changedMeanwhile = (location: string): GlynError =>
  new GlynError(
    'ALREADY_RUNNING',
    `store ${location}: it has changed meanwhile, so nothing was adopted. Stop all nodes that use it, and try again`,
  )
