// Hashes the upcasters of an aggregate file. Any code in the file or its imports may be their helper, so everything counts
// except `handle` and `apply`, which is where business rules change.
import type { AnyAggregate } from '../../../core/aggregate/aggregate.ts'
import { type CodePart, copiedParts, hashBytes } from '../../../plugin/plugin-parts.ts'

/** The result does not depend on the names or the directories of the files. */
export function hashUpcasters(aggregate: AnyAggregate, parts: readonly CodePart[]): string {
  const rules = [aggregate.handle, aggregate.apply].map(String)
  // Releases up to 0.9.0 have recorded this hash without the included files.
  const hashes = copiedParts(parts).map(({ source }) =>
    hashBytes(Buffer.from(rules.reduce(withoutFunction, Buffer.from(source).toString()))),
  )
  return hashBytes(Buffer.from(hashes.sort().join()))
}

/** Node.js replaces types with spaces, so a space in the function's text matches anything. Without a match, nothing is cut. */
function withoutFunction(source: string, text: string): string {
  for (let start = 0; start + text.length <= source.length; start += 1) {
    let length = 0
    while (length < text.length && (text[length] === ' ' || text[length] === source[start + length]))
      length += 1
    if (length === text.length) return source.slice(0, start) + source.slice(start + length)
  }
  return source
}
