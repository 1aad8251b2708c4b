// The interface through which readers encrypt data that derives from several people, so that it is erased with any of them.
// It is implemented in erasure/.
import type { AggregateKey } from '../core/aggregate/command.ts'

export interface DerivedSubjects {
  /** Creates no key. Dispose of the record once its data is stored, because no erasure destroys its key before that. */
  open(init: DerivedRecordInit): DerivedRecord
  /** Resolves when this node can use the key, or knows that it is destroyed. Throws KEY_UNAVAILABLE. */
  fetch(key: string): Promise<void>
  isDestroyed(key: string): boolean
}

export interface DerivedRecordInit {
  /** The process instance that stores the data. */
  readonly holder: AggregateKey
  /** A partition of which this node has a replica. Its voters make the keys durable. */
  readonly partition: number
  /** The key of earlier data that this record continues. */
  readonly key?: string | undefined
  /** A person's key that encrypts the data until somebody else is linked. That person alone needs no link. */
  readonly fallbackKey?: string | undefined
}

export interface DerivedRecord extends Disposable {
  /** The key to encrypt the data with. It is undefined until a person is linked, and below level 14. */
  readonly key: string | undefined
  /**
   * Durably links the record to the people who own these keys. Resolves with false if one of them is forgotten. The caller
   * must then read the data again, and gets stand-ins. Throws UNAVAILABLE and KEY_UNAVAILABLE.
   */
  link(keys: readonly string[]): Promise<boolean>
  /** Links the record to a person by name, even if she is forgotten. Resolves with the keys that her erasure destroys. */
  linkSubject(subject: string): Promise<readonly string[]>
}

/** Returns why the holder still needs what it has encrypted with these keys and what to do about that, or undefined. */
export type WhyKept = (holder: AggregateKey, keys: readonly string[]) => Promise<string | undefined>
