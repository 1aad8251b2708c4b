// The stored form of encrypted data. It is JSON like any other event data, so every store accepts it.

/** The only field of encrypted data. Event data must not start with it. */
export const sealedField = '$encrypted'

/** An AES-256-GCM ciphertext. All binary fields are base64url. */
export interface SealedText {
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
