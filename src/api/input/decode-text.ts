// Decodes input files. They must be UTF-8 or identifiably UTF-16, because wrongly decoded text would be stored
// permanently.
import { isUtf8 } from 'node:buffer'
import { GlynError } from '../../core/errors.ts'

const shownCharactersMax = 60

/** Decodes UTF-8 and strips the byte order mark. Throws INVALID_ARGUMENT, prefixed with `where`, for invalid UTF-8. */
export function decodeText(bytes: Buffer, where: string): string {
  const text = bytes.toString('utf8')
  if (isUtf8(bytes)) return withoutMark(text)
  const other = otherKindOf(bytes)
  if (other !== undefined) throw new GlynError('INVALID_ARGUMENT', `${where}: ${other}`)
  const bad = Math.max(0, text.indexOf('\ufffd') - shownCharactersMax / 2)
  const shown = JSON.stringify(text.slice(bad, bad + shownCharactersMax))
  throw new GlynError(
    'INVALID_ARGUMENT',
    `${where}: ${shown} is not UTF-8; save the file as UTF-8 (it may be in UTF-16 or a Windows code page)`,
  )
}

const saveAsCsv = 'save the sheet as CSV'
/** Binary formats that users mistake for text. */
const otherKinds = [
  { begin: '\x1f\x8b', name: 'a gzip file', advice: 'unpack it first, with `gunzip`' },
  { begin: 'PK\x03\x04', name: 'an Excel workbook, or another ZIP file', advice: saveAsCsv },
  { begin: '\xd0\xcf\x11\xe0', name: 'an old Excel workbook', advice: saveAsCsv },
  {
    begin: '\x30\x82',
    name: 'a certificate or key in binary form (DER, PFX)',
    advice: 'write it as PEM, with `openssl`',
  },
  { begin: '\x28\xb5\x2f\xfd', name: 'a Zstandard file', advice: 'unpack it first, with `unzstd`' },
  { begin: 'glyn-node backup 1', name: 'a glyn-node backup', advice: 'load it with `glyn-node restore`' },
  { begin: 'SQLite format 3\0', name: 'an SQLite database', advice: 'export its contents as JSON lines' },
] as const

/** Returns a diagnosis and advice if the bytes start like a known binary format, and otherwise undefined. */
export function otherKindOf(bytes: Buffer): string | undefined {
  const kind = otherKinds.find(({ begin }) => bytes.toString('latin1', 0, begin.length) === begin)
  return kind === undefined ? undefined : `it is ${kind.name}, not text; ${kind.advice}`
}

/** {@link decodeText} of a whole file, which may be UTF-16. */
export function decodeFile(bytes: Buffer, where: string): string {
  const encoding = utf16Of(bytes)
  return encoding === null ? decodeText(bytes, where) : new TextDecoder(encoding).decode(bytes)
}

/**
 * Detects UTF-16 by its byte order mark, which PowerShell and Notepad write, or by a zero byte in the first character.
 * Returns null otherwise.
 */
export function utf16Of([first, second]: Uint8Array): 'utf-16le' | 'utf-16be' | null {
  if (first === undefined || second === undefined) return null
  if ((first === 0xff && second === 0xfe) || (first !== 0 && second === 0)) return 'utf-16le'
  return (first === 0xfe && second === 0xff) || (first === 0 && second !== 0) ? 'utf-16be' : null
}

/**
 * Strips a byte order mark. Editors and spreadsheets add one to UTF-8, and concatenated files have them in the middle.
 */
export const withoutMark = (text: string): string => (text.startsWith('\ufeff') ? text.slice(1) : text)
