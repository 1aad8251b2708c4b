// The interface through which aggregate hosts encrypt the data of subjects. It is implemented in erasure/.

import type { AggregateKey } from '../core/aggregate/command.ts'
import { invariant } from '../core/assert.ts'
import type { CommandRecord, StoredEvent } from '../core/events/record.ts'
import { openErased, type Rest } from '../core/events/sealed-data.ts'
import type { RestAt, StateIdentity } from './event-cipher.ts'

/** The result of `seal`. `keys` has one key id per event, and is empty if nothing was encrypted. */
export interface SealedRecord {
  readonly record: CommandRecord
  readonly keys: readonly (string | undefined)[]
}

/** The key of one event, with the event's erased form. */
export interface NamedKey extends Rest {
  readonly key: string
}

export interface SubjectCipher {
  /** Like `openRow`. A missing key is fetched from other nodes in the background, so retry or wait for `fetch`. */
  open(row: StoredEvent): StoredEvent
  /** Resolves when the key is available locally. Throws KEY_UNAVAILABLE if no node that answers in time has it. */
  fetch(key: string): Promise<void>
  /** Whether this node knows that the key is destroyed. A missing key is not. */
  isDestroyed(key: string): boolean
  isForgotten(subject: string): boolean
  /** True while keys that are on this node's disk must not be used, so nothing may decrypt without this cipher. */
  isWithholding(): boolean
  /**
   * Encrypts a record, with one subject per event. Returns undefined if a key does not exist yet or is not known to be
   * durable on the partition's replicas. The caller must then wait for `prepare` and decide again. Throws
   * SUBJECT_FORGOTTEN.
   */
  seal(
    partition: number,
    record: CommandRecord,
    subjects: readonly (string | undefined)[],
    restAt?: RestAt,
  ): SealedRecord | undefined
  /**
   * Encrypts a record with keys that are durable already. An event whose key is destroyed is stored in its erased form.
   * Returns undefined if this node lacks a key.
   */
  sealWith(record: CommandRecord, keys: readonly (NamedKey | undefined)[]): SealedRecord | undefined
  /**
   * Resolves when each subject has a key that is durable on a majority of the partition's voters. It also resolves for
   * an erased subject, which `seal` reports. Throws UNAVAILABLE and the errors of the key store.
   */
  prepare(partition: number, aggregate: AggregateKey, subjects: readonly string[]): Promise<void>
  /** See the functions of the same names in `event-cipher.ts`. */
  sealState(state: string, identity: StateIdentity & { readonly keys: readonly string[] }): string | undefined
  openState(
    state: string,
    identity: StateIdentity,
  ): { readonly state: string; readonly keys: readonly string[] } | undefined
  sign(text: string, keys: readonly string[]): string | undefined
}

/** For hosts without subjects. */
export const noCipher: SubjectCipher = {
  open: openErased,
  fetch: () => Promise.resolve(),
  isDestroyed: () => false,
  isForgotten: () => false,
  isWithholding: () => false,
  seal(_partition, record, subjects) {
    invariant(
      subjects.every(subject => subject === undefined),
      'data of a subject meet a host without keys',
    )
    return { record, keys: [] }
  },
  sealWith: () => undefined,
  prepare: () => Promise.resolve(),
  sealState: state => state,
  openState: state => ({ state, keys: [] }),
  sign: () => undefined,
}
