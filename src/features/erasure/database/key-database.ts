// The port for the database that holds the keys of a cluster whose nodes are disposable (`--keys-store`). Its adapters
// are for PostgreSQL, for a Store and for memory.
import { GlynError } from '../../../core/errors.ts'
import type { KnownKeys } from '../../../store/key-store.ts'

export interface KeyDatabaseOwner {
  /** Identifies the key database and its copies. The cluster records it, and thereby recognizes a wrong URL. */
  readonly id: string
  readonly clusterId: string
}

export interface KeyChanges extends KnownKeys {
  /** The revision of the last change in this page. The next page starts after it. */
  readonly revision: number
  readonly hasMore: boolean
  /** Changes whenever the database may have lost rows: after a restart, a failover or a restore. Revisions may then repeat. */
  readonly epoch: string
  /** Set if keys can reach the server's log. It says why, and how to prevent it. */
  readonly exposure?: string | undefined
}

export interface JoinedKeys {
  /** The subjects of the call that are forgotten, whether by this call or earlier. */
  readonly forgotten: readonly string[]
  /** The number of keys and erasures that the database did not have. */
  readonly added: number
}

/**
 * Every method is atomic and idempotent, and settles within the adapter's deadline. What a method has written or
 * returned is durable, also on synchronous standbys. Methods reject with a GlynError. After UNAVAILABLE, the result of a
 * write is unknown. A method that takes a cluster id rejects with CLUSTER_MISMATCH if another cluster owns the database.
 */
export interface KeyDatabase {
  /** The display name, without a password. */
  readonly location: string
  /** Returns undefined if the database is empty. It changes nothing. */
  owner(): Promise<KeyDatabaseOwner | undefined>
  /** Creates the tables for this owner unless they exist, and returns the owner that won. */
  create(owner: KeyDatabaseOwner): Promise<KeyDatabaseOwner>
  /** Gives an existing database to another cluster. */
  transfer(clusterId: string): Promise<void>
  /**
   * Merges keys and erasures by the rules of `KeyStore.join`. All calls are ordered, so a key that races with the
   * erasure of its subject is either destroyed by that erasure or stored without its bytes. On a Store, a
   * large call is atomic only page by page.
   */
  join(clusterId: string, known: KnownKeys): Promise<JoinedKeys>
  /**
   * Returns up to `limit` keys and erasures that follow the revision `after`, which is 0 at first. Revisions ascend in
   * commit order, so a reader misses no change. An erasure stands for the destruction of its subject's keys, which are
   * not listed again.
   */
  changes(clusterId: string, range: { readonly after: number; readonly limit: number }): Promise<KeyChanges>
  /** Returns a number that grows with each call of `changes`, and so reveals running nodes. */
  polls(): Promise<number>
  close(): Promise<void>
}

export const ownedByOther = (location: string, owner: string, clusterId: string): GlynError =>
  new GlynError(
    'CLUSTER_MISMATCH',
    `key store ${location}: it belongs to cluster ${owner}, not to cluster ${clusterId}. Each cluster needs its own key store, so check --keys-store`,
  )
