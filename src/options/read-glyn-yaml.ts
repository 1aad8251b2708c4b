// Reads glyn.yaml from the config directory. Every value is a string, as in an environment variable, so a zone named 01
// does not become 1.
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseDocument, YAMLError } from 'yaml'
import { findNearest } from '../api/input/suggest.ts'
import { GlynError } from '../core/errors.ts'
import { decodeText } from '../core/text/decode-text.ts'
import { withoutSecrets } from '../core/text/without-secrets.ts'
import { settingNames } from './option-table.ts'

/** An invalid setting. */
export interface Complaint {
  readonly key: string
  readonly source: string
  readonly value: unknown
  readonly allowed: string
}

/** Converts a setting's name to its key in glyn.yaml: `data-dir` becomes `dataDir`. */
export const toFileKey = (key: string): string =>
  key.replace(/-(.)/g, (_, letter: string) => letter.toUpperCase())

/** The keys that glyn.yaml may contain, in the order in which a message about an unknown key lists them. */
const fileSettings = settingNames.map(toFileKey)

/** Matches file names that were probably meant to be glyn.yaml. */
const otherFileName = /^glyn([-_]node)?\.(ya?ml|json)$/i
/**
 * Matches the space before a key or value. A no-break space there looks like whitespace, but YAML does not treat it as
 * such.
 */
const besideValues = /^[^\S\n]*(?:-[^\S\n]+)?(?:\w+[^\S\n]*:[^\S\n]*)?/gm

/** Returns strings and string lists by key. Appends any problems to `complaints`. */
export function readGlynYaml(directory: string | null, complaints: Complaint[]): Record<string, unknown> {
  if (directory === null) return {}
  const path = join(directory, 'glyn.yaml')
  const addProblem = (key: string, value: unknown, allowed: string): void => {
    complaints.push({ key, source: path, value, allowed })
  }
  if (!existsSync(path)) {
    const other = readdirSync(directory).find(name => otherFileName.test(name))
    if (other !== undefined)
      complaints.push({ key: 'the settings file', source: directory, value: other, allowed: 'glyn.yaml' })
    return {}
  }
  let content: unknown
  try {
    const text = decodeText(readFileSync(path), 'the file').replaceAll(/\r\n?/g, '\n')
    const plain = text.replace(besideValues, blanks => blanks.replaceAll(/\p{Zs}/gu, ' '))
    const document = parseDocument(plain, { schema: 'failsafe', logLevel: 'error' })
    if (document.errors[0] !== undefined) throw document.errors[0]
    for (const warning of document.warnings) process.emitWarning(`${path}: ${describe(warning)}`)
    content = document.toJS() ?? {}
  } catch (cause) {
    addProblem('glyn.yaml', describe(cause as Error), 'a YAML file with one setting per line')
    return {}
  }
  if (typeof content !== 'object' || Array.isArray(content)) {
    addProblem('glyn.yaml', content, 'a YAML file with one setting per line')
    return {}
  }
  const entries = Object.entries(content as object)
  for (const [key, value] of entries) {
    if (fileSettings.includes(key)) continue
    const nearest = findNearest(key, fileSettings)
    const allowed = nearest === null ? fileSettings.join(', ') : `${nearest} (did you mean that?)`
    // The line may hold a token, or a URL that YAML has split within its password.
    const isName = /^[\w .-]+$/.test(key)
    const isHarmless = isName && !/token|secret|pass|key/i.test(key) && !String(value).includes(':')
    addProblem(isName ? key : 'a line', isHarmless ? value : '…', allowed)
  }
  return Object.fromEntries(entries.filter(([, value]) => !isNothing(value)))
}

/** Returns `partitions` as it is written. It does not judge the file, which may be that of another release. */
export function partitionsIn(directory: string): string | undefined {
  const { partitions } = readGlynYaml(directory, [])
  return partitions === undefined ? undefined : String(partitions)
}

/** The parser's own messages quote the file, which may hold a password. */
function describe(error: Error): string {
  if (!(error instanceof YAMLError)) return error.message.replace(/(alias.*?):.*/is, '$1')
  const [{ line, col }] = error.linePos ?? [{ line: 1, col: 1 }]
  return `${error.code.toLowerCase().replaceAll('_', ' ')} at line ${line}, column ${col}`
}

const isNothing = (value: unknown): boolean =>
  value === null || value === '' || value === '~' || value === 'null'

/** A list is judged as a whole, because it may have been split within a password. */
export function toShown(value: unknown): unknown {
  const text = typeof value === 'string' ? value : (JSON.stringify(value) ?? '')
  return withoutSecrets(text) === text ? value : withoutSecrets(Array.isArray(value) ? value.join(' ') : text)
}

export function complaintsError(found: readonly Complaint[]): GlynError {
  const complaints = found.map(complaint => ({ ...complaint, value: toShown(complaint.value) }))
  const lines = complaints.map(({ key, source, value, allowed }) =>
    value === undefined
      ? `${key} is missing: set it with ${source}; allowed: ${allowed}`
      : `${key} is ${JSON.stringify(value)} (from ${source}); allowed: ${allowed}`,
  )
  const message =
    lines.length === 1 ? lines.join() : `${lines.length} settings are invalid:\n  - ${lines.join('\n  - ')}`
  return new GlynError('INVALID_CONFIGURATION', message, { details: { complaints } })
}
