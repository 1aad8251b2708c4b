// Prepares failure reasons for permanent storage in the log. Error messages often contain personal data, so a reason is
// encrypted with its event's key and erased with it. If there is no key and the type has a `subject`, the reason is not
// stored.
import type { AggregateKey } from '../../core/command.ts'
import { reasonNotKept } from '../../core/outcome.ts'
import type { StoredEvent } from '../../core/record.ts'
import type { SubjectCipher } from '../../store/subject-cipher.ts'

export interface KeptReason {
  readonly message: string
  /** The encrypted reason. Earlier releases ignore it and show `message`. */
  readonly sealed?: string
}

export interface Reasons {
  /** Whether aggregates of this type have a `subject`, so that reasons may contain personal data. */
  isPersonal(type: string): boolean
  keep(message: string, row: StoredEvent): KeptReason
  /** `sequence` is that of the event that failed. */
  read(kept: KeptReason, about: { readonly aggregate: AggregateKey; readonly sequence: number }): string
}

const definition = 'glyn.reason'

/** Shown instead of a reason that cannot be decrypted. */
const forgotten = 'the reason was forgotten with the data of the event, or its key is not on this node'

export function createReasons(
  cipher: Pick<SubjectCipher, 'sealState' | 'openState'>,
  isPersonal: (type: string) => boolean,
): Reasons {
  return {
    isPersonal,
    keep(message, { key, aggregateType: type, aggregateId: id, sequence }) {
      if (key === undefined) return { message: isPersonal(type) ? reasonNotKept : message }
      const context = { aggregate: { type, id }, sequence, definition }
      const sealed = cipher.sealState(message, { ...context, keys: [key] })
      return { message: reasonNotKept, ...(sealed === undefined ? {} : { sealed }) }
    },
    read: ({ message, sealed }, about) =>
      sealed === undefined
        ? message
        : (cipher.openState(sealed, { ...about, definition })?.state ?? forgotten),
  }
}

/** Stores reasons as plain text where no data is personal, as on a shared store. */
export const plainReasons: Reasons = {
  isPersonal: () => false,
  keep: message => ({ message }),
  read: ({ message }) => message,
}
