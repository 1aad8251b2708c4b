// The options and reports of the calls that erase a subject or search for lost keys.
import type { AggregateKey } from '../../core/aggregate/command.ts'
import type { ErasureInReadModel } from '../../readers/query/query.ts'

/** The erasure state that one member reports. */
export interface MemberMemory {
  readonly peerId: string
  readonly name: string
  /**
   * `forgotten` means that the keys are permanently destroyed, and `remembers` that they are not. `unknown` means that
   * the member did not answer. It destroys the keys as soon as another member notifies it.
   */
  readonly state: 'forgotten' | 'remembers' | 'unknown'
  /**
   * The number of the subject's keys, destroyed or not, with one per aggregate and per activity that has loaded its data. It is
   * null if the member did not answer. @count
   */
  readonly keys: number | null
  /**
   * The number of aggregates whose log still lacks a tombstone, among those that the member leads or that have no
   * leader. It is null if the last request got no answer. @count
   */
  readonly untold: number | null
  /** Why the last request got no answer. */
  readonly error: string | null
}

/** A location that may hold a subject's data and that `forget` cannot erase. */
export interface NotReached {
  /** A description of the location and what to do about it. */
  readonly text: string
  /** The names of the members that have it. */
  readonly nodes: readonly string[]
}

/** A read model on one member that still holds the data of a forgotten subject, or may. */
export interface PendingReadModel extends Omit<ErasureInReadModel, 'query'> {
  /** The name of the member. */
  readonly node: string
  /** Null if the member did not answer. */
  readonly query: string | null
}

/** Events whose personal data is stored as plain text, so that destroying keys does not erase it. */
export interface UnencryptedData {
  /** Null if the search for such events has not finished, or if only read models may still hold their data. */
  readonly aggregate: AggregateKey | null
  /** A description of the events and what to do about them. */
  readonly text: string
}

/** The state of a subject's erasure on each member. */
export interface SubjectReport extends KeysReport {
  /** The read models that are not clean yet, on the members that have destroyed the keys. */
  readonly readModels: readonly PendingReadModel[]
  /**
   * The work that still needs data which it has derived from the subject, such as the unsent result of an activity. That
   * data is erased when the work ends. Omitted if there is none.
   */
  readonly unfinishedWork?: readonly string[] | undefined
  /**
   * The subject's events from before their aggregate had a `subject`, or with kept fields that are personal now. The erasure
   * is incomplete until they are removed, or accepted with `acceptUnencrypted`. Omitted if there are none.
   */
  readonly unencrypted?: readonly UnencryptedData[] | undefined
  /**
   * Where the data may remain, each with advice and the names of the affected members: function queries,
   * handlers, consumers and files unknown to glyn-node. It is empty if nothing was encrypted for the subject.
   */
  readonly notReached: readonly NotReached[]
  /**
   * Whether the keys have left the key copy. Omitted without `--keys-to`, and while no member has forgotten the
   * subject.
   */
  readonly keyCopy?: KeyCopyReport | undefined
}

/** Whether the keys of a forgotten subject have left the key copy (`--keys-to`). */
export interface KeyCopyReport {
  /** The URL of the key copy, without credentials. */
  readonly location: string
  /** False while the removal is pending. */
  readonly isRemoved: boolean
  /** Why the removal is pending. */
  readonly problem: string | null
  /** The ids of other clusters that have keys in the same location. Their copies are not changed. */
  readonly otherClusters: readonly string[]
}

/** The state of a subject's keys. */
export interface KeysReport {
  /** The subject as the caller named it. */
  readonly subject: string
  /** The pseudonym that stands for the subject in key files. */
  readonly reference: string
  /**
   * True once every member has destroyed the keys, every affected aggregate has a tombstone in its log, the keys
   * have left the key copy, and no read model or work is pending. With `until: 'due'`, both may be pending.
   */
  readonly complete: boolean
  readonly members: readonly MemberMemory[]
}

/** The aggregates in which events are encrypted for a subject. */
export interface FoundSubject {
  readonly isForgotten: boolean
  /** Sorted by type and id. It is empty for an unknown or a forgotten subject. */
  readonly aggregates: readonly SubjectAggregate[]
}

/** An aggregate that has keys of a subject. It may also have events of other subjects. */
export interface SubjectAggregate {
  readonly type: string
  readonly id: string
  /** An event belongs to the subject if its `key` is one of these ids. */
  readonly keys: readonly string[]
}

/** The options for erasing a subject. */
export interface ForgetOptions {
  /** How long to wait for the members and their read models. The erasure continues afterwards. Defaults to 10,000. */
  readonly timeoutMs?: number
  /** Waits until the read models are `clean`, which is the default, or only until their rebuilds are durably `due`. */
  readonly until?: 'clean' | 'due'
  /** Erases the subject even if no responding member has a key for it, which may indicate a typo. */
  readonly force?: boolean
  /** Records that the events which the report would list under `unencrypted` may remain. */
  readonly acceptUnencrypted?: boolean
  readonly signal?: AbortSignal
}

/** The result of a search for keys that no member has. */
export interface LostKeys {
  /** @count */
  readonly keys: number
  /** The number of events that cannot be decrypted. @count */
  readonly events: number
  /** The first ten aggregates with such events. */
  readonly aggregates: readonly AggregateKey[]
  /** The names of the members that did not report their keys. */
  readonly notAsked: readonly string[]
}
