// The stored form of encrypted data. It is JSON like any other event data, so every store accepts it.

/** The only field of encrypted data. Event data must not start with it. */
export const sealedField = '$encrypted'

/** The erased form of an event. It is stored unencrypted, and replaces the data once the key is destroyed. */
export interface Rest {
  /** The JSON of the kept fields and the stand-ins. */
  readonly rest: string
  /** The names of the top-level fields that have a stand-in, or contain one. */
  readonly personal: readonly string[]
  /** The paths of the values that nested rules have kept within those fields, such as `lines.price`. */
  readonly kept?: readonly string[]
  /** Set if `rest` was computed after upcasting, because the event was written in an older version. */
  readonly restAs?: { readonly type: string; readonly version: number }
}

/** An AES-256-GCM ciphertext. All binary fields are base64url. Events that were written without `personal` have no rest. */
export interface SealedText extends Partial<Rest> {
  /** The key ids: one for an event, or all keys that contributed to a snapshot's state. */
  readonly keys: readonly string[]
  readonly iv: string
  readonly tag: string
  readonly data: string
}

/** A fast check of the first characters of serialized data or state. */
export const isLikeSealed = (text: string): boolean =>
  text.charCodeAt(2) === dollar && text.startsWith(sealedPrefix)

const sealedPrefix = `{"${sealedField}":`
const dollar = 36

export const formatSealed = (sealed: SealedText): string => JSON.stringify({ [sealedField]: sealed })

/** Returns undefined if the JSON has another shape, because an older version allowed any data to use the field. */
export function parseSealed(text: string): SealedText | undefined {
  if (!isLikeSealed(text)) return undefined
  const outer = JSON.parse(text) as Readonly<Record<string, unknown>>
  const sealed = outer[sealedField]
  if (Object.keys(outer).length !== 1 || typeof sealed !== 'object' || sealed === null) return undefined
  const { keys, iv, tag, data } = sealed as Readonly<Record<string, unknown>>
  const areTexts = [iv, tag, data].every(value => typeof value === 'string')
  const areKeys = Array.isArray(keys) && keys.length > 0 && keys.every(key => typeof key === 'string')
  return areTexts && areKeys ? (sealed as SealedText) : undefined
}

/** An event that was already erased when it was written, and so has no ciphertext. */
interface Erased {
  readonly rest: string
  /** For an imported event, the id of the key that its cluster has destroyed. */
  readonly key?: string | undefined
}

export const formatErased = ({ rest, key }: Erased): string =>
  JSON.stringify({ [sealedField]: { rest, key } })

export const erasedPrefix = `${sealedPrefix}{"rest":"`

export const parseErased = (text: string): Erased | undefined =>
  text.charCodeAt(2) === dollar && text.startsWith(erasedPrefix)
    ? (JSON.parse(text) as Record<typeof sealedField, Erased>)[sealedField]
    : undefined

/** Returns the part of an event's stored data that needs no key: all of it, or its erased form if it is encrypted. */
export const readableWithoutKey = (text: string): string =>
  (parseSealed(text) ?? parseErased(text))?.rest ?? text

/** Unwraps an event in the form of {@link formatErased}, and returns any other event itself. */
export function openErased<Event extends { readonly data: string }>(event: Event): Event {
  const erased = parseErased(event.data)
  if (erased === undefined) return event
  return { ...event, data: erased.rest, isErased: true, ...(erased.key !== undefined && { key: erased.key }) }
}
