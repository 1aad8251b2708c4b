// Makes tap compare the lists of an expectation exactly. Otherwise, `match`, `has`, `hasStrict`, `rejects` and `throws` compare only a
// prefix, and `{ problems: [] }` passes whatever the problems are. Every test loads this file through test/node_modules/tap.
import { Assertions } from '@tapjs/asserts'
import { Has } from 'tcompare'
import { isPrefix } from './starting-with.ts'

let isNegated = false

const isList = (value: unknown): value is ArrayLike<unknown> =>
  Array.isArray(value) || (ArrayBuffer.isView(value) && 'length' in value)

// All partial comparisons of tcompare extend `Has`, and call this method for each value that they visit.
const { simpleMatch } = Has.prototype
Has.prototype.simpleMatch = function (this: Has): void {
  simpleMatch.call(this)
  const { object: found, expect: wanted } = this
  if (isNegated || !isList(wanted) || isPrefix(wanted)) return
  if (isList(found) && found.length === wanted.length) return
  this.simple = false
  this.unmatch()
}

// A stricter comparison would weaken these assertions: an extra element would be enough to pass them.
for (const name of ['notMatch', 'notMatchStrict', 'notHas', 'notHasStrict'] as const) {
  const assertion = Assertions.prototype[name]
  Assertions.prototype[name] = function (this: Assertions, ...args: Parameters<typeof assertion>): boolean {
    isNegated = true
    try {
      return assertion.apply(this, args)
    } finally {
      isNegated = false
    }
  }
}
