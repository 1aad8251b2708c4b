// Rewrites the text of a source file, either with one mutant or with probes for many.
import type { Mutant } from './mutants.ts'

export const withMutant = (source: string, { start, original, replacement }: Mutant): string =>
  source.slice(0, start) + replacement + source.slice(start + original.length)

/** The code behaves as before, but passes the value of each mutant's expression through `mutationProbe`. */
export function withProbes(source: string, mutants: readonly Mutant[]): string {
  const characters = source.split('')
  // Inner expressions are wrapped first.
  for (const { id, start, original, replacement } of mutants.toSorted(
    (a, b) => a.original.length - b.original.length,
  )) {
    characters[start] = `mutationProbe('${id}', ${replacement})(${characters[start]}`
    characters[start + original.length - 1] += ')'
  }
  return characters.join('')
}

/** Returns a `mutationProbe`. It reports a mutant whose statement begins, or whose condition differs from its constant. */
export const createProbe = (report: (id: string) => void) => (id: string, constant: boolean | undefined) => {
  // A statement that only throws has no value.
  if (constant === undefined) report(id)
  return (value: unknown) => {
    // The result of `a && b` may be used as a value, so being truthy is not the same as being `true`.
    if (value !== constant) report(id)
    return value
  }
}
