// Encrypts the events of a built-in aggregate with keys that the events name. The steps of a workflow's run have no subject
// of their own: each takes the key of the personal event that it copies, or the key that the run's links lead to.
import type { AnyAggregate } from '../core/aggregate/aggregate.ts'
import type { CommandRecord, RecordedEvent } from '../core/events/record.ts'
import type { NamedKey, SealedRecord, SubjectCipher } from '../store/subject-cipher.ts'
import { TryAgain } from './journal.ts'

export interface NamedKeys {
  /** Returns undefined for an event that is stored unencrypted. */
  namedKeyOf(event: RecordedEvent): NamedKey | undefined
}

/** Returns what to wait for if this node lacks one of the keys. */
export function sealWithNamedKeys(
  cipher: SubjectCipher,
  definition: AnyAggregate & Partial<NamedKeys>,
  record: CommandRecord,
): SealedRecord | TryAgain {
  const named = definition.namedKeyOf === undefined ? [] : record.events.map(definition.namedKeyOf)
  const keys = named.flatMap(one => one?.key ?? [])
  if (keys.length === 0) return { record, keys: [] }
  const { type, id } = record.aggregate
  const fetchKeys = async (): Promise<void> => void (await Promise.all(keys.map(cipher.fetch)))
  return (
    cipher.sealWith(record, named) ??
    new TryAgain(`${type} ${id}: its key is not on this node yet`, fetchKeys)
  )
}
