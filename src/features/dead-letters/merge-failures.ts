// Merges the failures that the members report into one list for each reader.
import type { Failure, FailuresOf } from '../../api/readers/failures-api.ts'
import type { OwnFailures } from './local-failures.ts'

/**
 * Merges the members' lists. A query's entry may fail on several nodes, whereas other failures are reported by one node
 * only.
 */
export function mergeOwners(
  answers: readonly { readonly node: string | null; readonly owners: readonly OwnFailures[] }[],
  limit: number,
): readonly FailuresOf[] {
  const all = answers.flatMap(({ node, owners }) => owners.map(owner => ({ ...owner, node })))
  const byOwner = Map.groupBy(all, ({ kind, name }) => `${kind} ${name}`)
  return [...byOwner.values()].flatMap(found => {
    const [first] = found
    if (first === undefined) return []
    const { kind, name } = first
    const entries = Map.groupBy(
      found.flatMap(({ node, failures }) => failures.map(failure => ({ failure, node }))),
      ({ failure: { entry, state } }) => `${state === 'failing'} ${entry}`,
    )
    const failures = [...entries.values()].flatMap(same => {
      const [one] = same
      const nodes = kind === 'query' ? same.flatMap(({ node }) => node ?? []) : []
      return one === undefined ? [] : [{ ...one.failure, nodes }]
    })
    const totals = found.map(({ total }) => total)
    const total =
      kind === 'query' ? Math.max(failures.length, ...totals) : totals.reduce((sum, one) => sum + one, 0)
    return [{ kind, name, total, failures: failures.toSorted(byUrgency).slice(0, limit) }]
  })
}

/** Failures that block other events sort first, and those that resolve automatically sort last. */
const urgency = { failing: 0, failed: 1, refused: 1, retrying: 2, held: 2 } as const

const byUrgency = (a: Failure, b: Failure): number =>
  urgency[a.state] - urgency[b.state] || a.time.localeCompare(b.time)
