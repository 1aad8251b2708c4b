// Decodes input strictly, because wrongly decoded text would be stored permanently.
import { GlynError } from '../errors.ts'

const decoder = new TextDecoder('utf-8', { fatal: true })

/** Strips a byte order mark. Returns null for invalid UTF-8, and for a NUL: ASCII in UTF-16 is valid UTF-8 with NULs. */
export function tryDecodeText(bytes: Uint8Array): string | null {
  try {
    const text = decoder.decode(bytes)
    return text.includes('\0') ? null : text
  } catch (error) {
    if (error instanceof TypeError) return null
    throw error
  }
}

/**
 * Like {@link tryDecodeText}, but throws INVALID_ARGUMENT. `bytes` begin at `firstLine` of the input. The message quotes
 * nothing, because the input may be a secret.
 */
export function decodeText(bytes: Uint8Array, what: string, firstLine = 1): string {
  const text = tryDecodeText(bytes)
  if (text !== null) return text
  let line = firstLine
  for (let from = 0, end = bytes.indexOf(0x0a); end !== -1; end = bytes.indexOf(0x0a, from)) {
    if (tryDecodeText(bytes.subarray(from, end)) === null) break
    from = end + 1
    line += 1
  }
  throw new GlynError(
    'INVALID_ARGUMENT',
    `${what} is not UTF-8 text (line ${line}). It may be in UTF-16 or a Windows code page, or contain compressed or binary data, such as a NUL character. Unpack it, or save it as UTF-8`,
  )
}
