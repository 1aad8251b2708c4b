// Keeps the data of events out of the report, which ends up in CI logs. Error messages and the keys of a state can
// contain any value, so a word is printed only if it also occurs in the application's source code or in a standard message.

import { isGlynError, messageOf } from '../../core/errors.ts'
import { errorLocationOf } from '../../core/failures/located-message.ts'
import { showValue } from '../../core/text/format.ts'

/** The words of common errors from V8, SQLite and glyn-node. */
const standardWords = `a access actions allowed already an and are argument array assign at be before been bigint bigints bind both
  buffers call can cannot check circular column columns constraint constructor convert converting correlate data database datatype defined
  destructure do does ended error events exceeded exists failed few foreign found from function handle has in incomplete index
  initialization input integer invalid is it iterable its json key length malformed many maximum mismatch missing must named near no not
  null number numbers object of on once only operator or own parameter parameters primary promise properties property provided
  reaction read reading real returned search set setting size sqlite3 stack state store string strings structure such supplied
  synchronous syntax table text the time to token too transaction type undefined unexpected unique upcast use valid value values
  were what which with answer model wrote after cancel code fit instance migration new nothing sends stateschema stored
  timer timers version match field option did you mean remove begin name _ keep without since event
  asks await awaits but calls code differ every fetch finished flow follows for get instead into move nobody part recorded
  rejected repeat replay run send something step that there this threw wait would as
  build changes false forbids frozenstate`

export interface Redaction {
  /** Whether the operator has asked for values. */
  readonly showsValues: boolean
  /** The message of an error from application code, with its source location. */
  error(error: unknown): string
  /** A field path such as `lines.0.price`. A key that is data, such as an email address, becomes `*`. */
  path(path: readonly PropertyKey[]): string
  /** A name that the code may have built from data, such as `seat-12`. Such parts become `*`. */
  name(name: string): string
  /** Returns the detail only if values were requested. */
  detail(text: () => string): string
  /** Whether the source code contains this word, which makes it a field name instead of data. */
  isInCode(word: string): boolean
}

export const wordsOf = (text: string): readonly string[] => text.match(/[\p{L}_$][\p{L}\p{N}_$]*/gu) ?? []
const messageCharactersMax = 300

export function createRedaction(
  sources: readonly string[],
  { showsValues }: { readonly showsValues: boolean },
): Redaction {
  const inCode = new Set(sources.flatMap(wordsOf))
  const standard = new Set(wordsOf(standardWords))
  const isKnown = (word: string): boolean => inCode.has(word) || standard.has(word.toLowerCase())
  // A term is hidden as a whole, so that nothing of `ann@example.org` or `2026-12-24` remains.
  const hide = (text: string): string =>
    text.replaceAll(/[^\s'"`()[\]{},;:]+/g, term =>
      (term.match(/[\p{L}\p{N}_$]+/gu) ?? []).every(isKnown) ? term : '…',
    )
  return {
    showsValues,
    error(error) {
      // The wrapper repeats the message of its cause, and the finding already names the call.
      const cause = isGlynError(error) && error.cause !== undefined ? error.cause : error
      const message = messageOf(cause)
      const location = isGlynError(cause) ? '' : errorLocationOf(cause)
      return `${(showsValues ? message : hide(message)).slice(0, messageCharactersMax)}${location}`
    },
    path: path =>
      path
        .map(key => (showsValues || typeof key === 'number' || inCode.has(String(key)) ? String(key) : '*'))
        .join('.'),
    name: name =>
      showsValues ? name : name.replaceAll(/[\p{L}\p{N}_$]+/gu, part => (inCode.has(part) ? part : '*')),
    detail: text => (showsValues ? ` (${text()})` : ''),
    isInCode: word => inCode.has(word),
  }
}

/** Describes the first issue of a schema. Its message is a detail, because some libraries quote the value. */
export function describeIssue(
  redaction: Redaction,
  { path, message }: { readonly path: string; readonly message: string },
): string {
  const keys = path.split('.').map(key => (/^\d{1,3}$/.test(key) ? Number(key) : key))
  return `${path === '' ? 'the data' : `the field ${redaction.path(keys)}`}${redaction.detail(() => message)}`
}

export const showBriefly = (value: unknown): string =>
  typeof value === 'number' ? String(value) : showValue(value, 80)
