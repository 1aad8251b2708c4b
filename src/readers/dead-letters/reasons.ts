// Prepares failure reasons for permanent storage in the log. Error messages often contain personal data, so a reason is
// encrypted with the keys of its event and of what its call has loaded, and is erased with any of them. If the event has no
// key and its type has a `subject`, the reason is not stored.
import type { IsPersonal } from '../../aggregates/personal-reasons.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { reasonNotKept } from '../../core/aggregate/outcome.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import type { StateIdentity } from '../../store/event-cipher.ts'
import type { SubjectCipher } from '../../store/subject-cipher.ts'

export interface KeptReason {
  readonly message: string
  /** The encrypted reason. Earlier releases ignore it and show `message`. */
  readonly sealed?: string
}

export interface Reasons {
  readonly isPersonal: IsPersonal
  /** `otherKeys` are those of other personal data that the message may quote. */
  keep(message: string, row: StoredEvent, otherKeys?: readonly string[]): KeptReason
  /** Whether an erasure could reach a stored reason about this row. Otherwise `keep` stores none. */
  canKeep(row: StoredEvent, otherKeys: readonly string[]): boolean
  /** `sequence` is that of the event that failed. */
  read(kept: KeptReason, about: { readonly aggregate: AggregateKey; readonly sequence: number }): string
  /** Encrypts the result of an activity for its event. Returns undefined if the key is destroyed. */
  seal(text: string, source: { readonly event: string; readonly key: string }): string | undefined
  /** Returns undefined if the key is destroyed or not on this node. */
  open(sealed: string, event: string): string | undefined
}

/** Why the event of an activity is parked after an erasure. It quotes nothing, so it is stored as it is. */
export const unknownAfterErasure =
  'its subject was forgotten, so it cannot be retried, and the outcome of its calls is unknown'

/** Stands for personal data whose key is not known. A reason that may quote it is not stored. */
export const unknownKey = ''

const definition = 'glyn.reason'
/** A reason stores the ids of its keys, so one with more keys is not stored. */
const keysMax = 16

/** Binds an encrypted result to its event. */
const resultOf = (event: string): StateIdentity => ({
  aggregate: { type: 'glyn.result', id: event },
  sequence: 0,
  definition,
})

/** Shown instead of a reason that cannot be decrypted. */
export const erasedReason = 'the reason was erased with the data of the event, or its key is not on this node'

export function createReasons(
  cipher: Pick<SubjectCipher, 'sealState' | 'openState'>,
  isPersonal: IsPersonal,
): Reasons {
  const keysOf = ({ key }: StoredEvent, otherKeys: readonly string[]): readonly string[] => [
    ...new Set(key === undefined ? otherKeys : [key, ...otherKeys]),
  ]
  const canKeep: Reasons['canKeep'] = (row, otherKeys) =>
    (row.key !== undefined || !isPersonal(row.aggregateType)) &&
    !otherKeys.includes(unknownKey) &&
    keysOf(row, otherKeys).length <= keysMax
  return {
    isPersonal,
    canKeep,
    keep(message, row, otherKeys = []) {
      if (message === unknownAfterErasure) return { message }
      if (!canKeep(row, otherKeys)) return { message: reasonNotKept }
      const { aggregateType: type, aggregateId: id, sequence } = row
      const keys = keysOf(row, otherKeys)
      if (keys.length === 0) return { message }
      const context = { aggregate: { type, id }, sequence, definition }
      const sealed = cipher.sealState(message, { ...context, keys })
      return { message: reasonNotKept, ...(sealed === undefined ? {} : { sealed }) }
    },
    read: ({ message, sealed }, about) =>
      sealed === undefined
        ? message
        : (cipher.openState(sealed, { ...about, definition })?.state ?? erasedReason),
    seal: (text, { event, key }) => cipher.sealState(text, { ...resultOf(event), keys: [key] }),
    open: (sealed, event) => cipher.openState(sealed, resultOf(event))?.state,
  }
}
