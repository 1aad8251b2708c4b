// Recognises a command id that returns with another command or other data. A hash of the command is stored in the metadata
// of its entry, where readers do not see it. A hash of personal data would outlive their erasure, so it is keyed with the
// keys that encrypt the command's events.
import { hash } from 'node:crypto'
import { aggregateName } from '../core/aggregate/aggregate-name.ts'
import type { Command, CommandEnvelope, Metadata } from '../core/aggregate/command.ts'
import { isGenerated } from '../core/aggregate/generated-id.ts'
import {
  causationName,
  commandHashName,
  isSystemType,
  ownIdPrefix,
  userIdPrefix,
} from '../core/aggregate/system-types.ts'
import { GlynError } from '../core/errors.ts'
import type { StoredEvent } from '../core/events/record.ts'
import type { SubjectCipher } from '../store/subject-cipher.ts'

/** Two commands with equal hashes are only replayed, so 48 bits are enough. */
const hashCharacters = 8
/** Each event stores the ids of the keys, so a command with more subjects gets no hash. */
const keysMax = 4

export interface CommandHash {
  readonly text: string
  /** Whether the command has used an aggregate with a `subject`. */
  readonly isPersonal: boolean
}

/** `handle` may change the data of a command that is then decided again, for example after its keys were created. */
const sentData = new WeakMap<Command, string>()

type Signer = Pick<SubjectCipher, 'sign'>

/**
 * Returns undefined unless a caller has chosen the id. A reaction is exempt: it derives the id from an event, and a
 * redelivery must succeed even if its code or a read has changed the data.
 */
export function hashCommand({
  aggregate,
  commandId,
  command,
  metadata,
}: CommandEnvelope): string | undefined {
  const isOwn = commandId.startsWith(ownIdPrefix) && !commandId.startsWith(userIdPrefix)
  if (isOwn || isGenerated(commandId) || isSystemType(aggregate.type) || causationName in metadata)
    return undefined
  const data = sentData.getOrInsertComputed(command, () => sortedJson(command.data))
  // The names are a salt, so that equal data do not show as equal hashes.
  const text = JSON.stringify([aggregate.type, aggregate.id, commandId, command.type]) + data
  return hash('sha256', text, 'base64url').slice(0, hashCharacters)
}

function sortedJson(value: unknown): string {
  if (typeof value !== 'object' || value === null) return JSON.stringify(value)
  if (Array.isArray(value)) return `[${value.map(sortedJson).join()}]`
  const fields = Object.keys(value).sort()
  return `{${fields.map(name => `${JSON.stringify(name)}:${sortedJson(Reflect.get(value, name))}`).join()}}`
}

/** Returns the stored form, `<hash>.<key id>.…`, or undefined if a key is missing or destroyed. */
function withKeys(text: string, keys: readonly string[], cipher: Signer): string | undefined {
  const signed = keys.length === 0 ? text : cipher.sign(text, keys)?.slice(0, hashCharacters)
  return signed && [signed, ...keys].join('.')
}

/** Returns the hash to store, if any. `eventKeys` are those of all events of the command, also in other aggregates. */
export function storedHashOf(
  { text, isPersonal }: CommandHash,
  eventKeys: readonly (string | undefined)[],
  cipher: Signer,
): string | undefined {
  const keys = isPersonal ? [...new Set(eventKeys)].filter(key => key !== undefined) : []
  if (isPersonal && (keys.length === 0 || keys.length > keysMax)) return undefined
  return withKeys(text, keys, cipher)
}

/** Adds the hash to the JSON of a record's metadata. */
export function withCommandHash(metadata: string, stored: string | undefined): string {
  if (stored === undefined) return metadata
  const others = metadata === '{}' ? '{' : `${metadata.slice(0, -1)},`
  return `${others}"${commandHashName}":"${stored}"}`
}

/** Whether the stored event is known to come from another command than this one, which has its id. */
export function isOfOtherCommand(event: StoredEvent, envelope: CommandEnvelope, cipher: Signer): boolean {
  const stored = (JSON.parse(event.metadata) as Metadata)[commandHashName]
  const text = stored === undefined ? undefined : hashCommand(envelope)
  if (stored === undefined || text === undefined) return false
  return (withKeys(text, stored.split('.').slice(1), cipher) ?? stored) !== stored
}

export function commandIdReused({ aggregate, commandId }: CommandEnvelope, wasAccepted: boolean): GlynError {
  const first = wasAccepted ? 'That command took effect' : 'That command was rejected'
  return new GlynError(
    'COMMAND_ID_REUSED',
    `${aggregateName(aggregate)} has already received the command id ${commandId} with another command or other data. ${first}, and this one was not executed. Give a new command its own id, and send a retry unchanged`,
    { details: { wasAccepted } },
  )
}
