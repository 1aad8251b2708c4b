// Compares the words in the source code of two releases of a process manager. A replay reaches no branch that depends on a
// timer or a rejection, so for those branches the source is the only sign that a name has changed.
import { indexesAfter, literalOf, tokensOf, wholeLiteralAt } from '../../../core/code/source-tokens.ts'
import { wordsOf } from '../redaction.ts'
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
  const tokens = tokensOf(sources.old)
  const literals = {
    old: new Set(tokens.map(literalOf)),
    next: new Set(tokensOf(sources.next).map(literalOf)),
  }
  const cancelled = new Set(indexesAfter(tokens, 'cancel', '(').map(index => wholeLiteralAt(tokens, index)))
  const named = new Set(
    [...indexesAfter(tokens, '{', 'name'), ...indexesAfter(tokens, ',', 'name')]
      .filter(index => [':', ',', '}'].includes(tokens[index] ?? ''))
      .map(index => (tokens[index] === ':' ? wholeLiteralAt(tokens, index + 1) : undefined)),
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
