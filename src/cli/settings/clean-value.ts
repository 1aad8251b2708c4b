// Cleans up setting values. `docker --env-file` keeps quotes, Windows files end lines with a carriage return, and only
// a shell expands ~. A path with such characters would name a new, empty folder, and the history would appear to be
// lost.
import { existsSync } from 'node:fs'
import { homedir } from 'node:os'
import { resolve } from 'node:path'

const invisible = String.raw`[\s\u200b-\u200f\u2060]+`
const surroundingSpace = new RegExp(`^${invisible}|${invisible}$`, 'g')
const quoted = /^(?:"(.*)"|'(.*)'|[“„](.*)[“”]|[‘‚](.*)[‘’])$/su
const betweenParts = /[\s,;"'“”„‘’]+/u

/** Strips surrounding invisible characters and quotes. */
export function cleanValue(value: string): string {
  const text = value.replace(surroundingSpace, '')
  const inner = quoted
    .exec(text)
    ?.slice(1)
    .find(part => part !== undefined)
  return inner?.replace(surroundingSpace, '') ?? text
}

/** Splits a list of addresses, which contain neither spaces nor quotes. */
export const cleanParts = (value: string): string[] => value.split(betweenParts).filter(part => part !== '')

/** Matches `$HOME`, `${HOME}`, `$(POD)` and `%HOME%`, which some tools expand and others pass through. */
const placeholder = /\$\{\w+\}|\$\(\w+\)|%[A-Z_]{3,}%|(?<![^/\\])\$[A-Z_]+(?![^/\\])/

/** Returns the first unexpanded placeholder, if any. */
export const findPlaceholder = (value: string): string | undefined => placeholder.exec(value)?.[0]

export interface PathSources {
  readonly cwd: string
  readonly env: Readonly<Record<string, string | undefined>>
}

/** Returns true for a file URL or another operating system's path, which would become the name of a new folder here. */
export const isForeignPath = (value: string): boolean =>
  /^file:/i.test(value) || (process.platform !== 'win32' && /^(?:[a-z]:[\\/]|\.{0,2}\\)/i.test(value))

/** Matches a trailing comment, which `docker --env-file` treats as part of the value. */
const trailingComment = /\s+#\s.*$/s

/** Returns the intended path, without a comment or quotes and with ~ expanded. */
export const cleanPath = (value: string, { env }: Pick<PathSources, 'env'>): string =>
  cleanValue(value.replace(trailingComment, '')).replace(/^~(?=$|[/\\])/, () => env['HOME'] || homedir())

/**
 * Like `cleanPath`, but takes an existing path literally: an earlier release may have created it and stored the history
 * there.
 */
export const findPath = (value: string, sources: PathSources): string =>
  existsSync(resolve(sources.cwd, value)) ? value : cleanPath(value, sources)
