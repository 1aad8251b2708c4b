// An entry of a partition's log.

/**
 * The kinds of log entries:
 * - `noop` is a new leader's first entry.
 * - `config` holds a membership.
 * - `command` holds the events of one command.
 * - `removed` replaces a committed command whose events were removed. Replicas do this independently, so their kinds
 *   may differ.
 */
export type EntryKind = 'noop' | 'config' | 'command' | 'removed'

export interface Entry {
  /** Indexes start at 1 and have no gaps. */
  readonly index: number
  readonly term: number
  readonly kind: EntryKind
  /** Opaque to consensus, except for `config`. It never changes, unless its events are removed. */
  readonly payload: Uint8Array
  /**
   * A 32-byte hash of this entry and the previous hash, which makes the log a hash chain. The hash before index 1 is
   * all zeros.
   */
  readonly hash: Uint8Array
}

/** Computes an entry's hash from the previous one. It is injected because pure folders cannot import crypto. */
export type HashEntry = (previousHash: Uint8Array, entry: Omit<Entry, 'hash'>) => Uint8Array

export const genesisHash: Uint8Array = new Uint8Array(32)

/** The placeholder hash of a removed entry whose successor is also removed. The real hash can no longer be computed. */
export const unknownHash: Uint8Array = new Uint8Array(32).fill(0xff)

export const isKnownHash = (hash: Uint8Array): boolean => hash.some(byte => byte !== 0xff)
