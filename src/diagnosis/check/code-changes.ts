// Compares the words in the source code of two releases of a process manager. A replay reaches no branch that depends on a
// timer or a rejection, so for those branches the source is the only sign that a name has changed.
import { wordsOf } from './redaction.ts'
import type { Side } from './running-instances.ts'

export interface CodeChanges {
  /** The words that only the old code contains. */
  readonly removed: ReadonlySet<string>
  /** The words that only the new code contains. */
  readonly added: readonly string[]
  /** Whether the code contains this string literal. */
  quotes(side: Side, text: string): boolean
  /** Returns the name of a timer without the parts that were built from data, such as `seat-*` for `seat-12`. */
  patternOf(timer: string): string
  /** Whether the old code gives a timer this name, or a name that is not a literal. */
  mayHaveSet(timer: string): boolean
  /** Whether the old code calls `cancel` with this name, or with a name that is not a literal. */
  mayHaveCancelled(timer: string): boolean
}

export function compareCode(sources: Readonly<Record<Side, string>>): CodeChanges {
  const [old, next] = [new Set(wordsOf(sources.old)), new Set(wordsOf(sources.next))]
  const literalsOf = (source: string): ReadonlySet<string | undefined> =>
    new Set([...source.matchAll(/(['"`])([\w.-]+)\1/g)].map(match => match[2]))
  const literals = { old: literalsOf(sources.old), next: literalsOf(sources.next) }
  const cancelled = new Set(
    [...sources.old.matchAll(/\bcancel\(\s*(?:(['"`])([\w.-]+)\1\s*\))?/g)].map(match => match[2]),
  )
  const named = new Set(
    [...sources.old.matchAll(/[{,]\s*name\s*(?::\s*(['"`])([\w.-]+)\1\s*(?=[,}])|[:,}])/g)].map(
      match => match[2],
    ),
  )
  const parts = new Set([...old, ...next].flatMap(word => word.split('_')))
  return {
    removed: new Set([...old].filter(word => !next.has(word))),
    added: [...next].filter(word => !old.has(word)),
    quotes: (side, text) => literals[side].has(text),
    patternOf: timer =>
      literals.old.has(timer) || literals.next.has(timer)
        ? timer
        : timer
            .replaceAll(/[A-Za-z\d]+/g, part => (parts.has(part) ? part : '*'))
            .replaceAll(/\*(\W\*)+/g, '*'),
    mayHaveSet: timer => named.has(timer) || named.has(undefined),
    mayHaveCancelled: timer => cancelled.has(timer) || cancelled.has(undefined),
  }
}
