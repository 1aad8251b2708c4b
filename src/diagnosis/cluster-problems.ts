// Merges the problems that the members report, so that `status` shows each problem once, with the nodes that have it.
import { healthChecks } from './health-checks.ts'
import { type MemberReport, type ReportedProblem, toReported } from './member-poller.ts'
import type { HealthReport } from './node-status.ts'
import type { TrackedProblem } from './problem-watch.ts'
import { onOneLine, textOf } from './problems.ts'

export interface ClusterProblem extends ReportedProblem {
  /** The line that `status` prints. */
  readonly text: string
  /** The affected nodes. Empty for a cluster-wide problem. */
  readonly nodes: readonly Pick<MemberReport, 'peerId' | 'name'>[]
}

/** Merges identical problems of several nodes into one, and sorts the result in the order of `healthChecks`. */
export function mergeProblems(
  own: { readonly peerId: string; readonly name: string; readonly problems: readonly TrackedProblem[] },
  others: readonly MemberReport[],
): readonly ClusterProblem[] {
  const found = new Map<string, ClusterProblem>()
  const add = (
    problem: ReportedProblem,
    { peerId, name }: Pick<MemberReport, 'peerId' | 'name'>,
    isClusterWide = false,
  ): void => {
    const key = `${problem.promise} ${problem.id}`
    const known = found.get(key)
    const nodes = isClusterWide ? [] : [...(known?.nodes ?? []), { peerId, name }]
    found.set(key, {
      ...(known ?? { ...problem, text: '' }),
      ...(problem.needsAction && { needsAction: true }),
      nodes,
      sinceMs: Math.min(problem.sinceMs, known?.sinceMs ?? problem.sinceMs),
    })
  }
  for (const problem of own.problems) add(toReported(problem), own, problem.promise.scope === 'cluster')
  for (const one of others)
    for (const problem of one.problems) add(onOneLine(withNodeName(one, problem)), one)
  return [...found.values()]
    .map(problem => ({ ...problem, text: textFor(own.peerId, problem) }))
    .sort((a, b) => checkIndexOf(a) - checkIndexOf(b))
}

/** Converts problems to the fields of `status`. */
export function toStatus(all: readonly ClusterProblem[]): HealthReport {
  const problems = all.filter(({ tone }) => tone !== 'note')
  const notes = all.filter(({ tone }) => tone === 'note')
  return {
    problems: problems.map(({ text }) => text),
    problemKinds: problems.map(({ kind }) => kind),
    problemDetails: problems.map(
      ({ promise, severity, what, subject, because, fault, todo, nodes, sinceMs, tone }) => ({
        promise,
        severity,
        what: because === undefined ? what : `${what}: ${because}`,
        ...(subject && { subject }),
        ...(because === undefined ? {} : { reason: because }),
        ...(fault && { fault }),
        todo,
        nodes,
        since: new Date(sinceMs).toISOString(),
        isPassing: tone === 'passing',
      }),
    ),
    notes: notes.map(({ text }) => text),
    noteDetails: notes.map(({ promise, needsAction = false }) => ({ promise, needsAction })),
    promises: healthChecks.map(({ name, holds, severity }) => ({
      name,
      holds,
      severity,
      lost: all.filter(({ promise, tone }) => promise === name && tone === undefined).length,
    })),
  }
}

/** Returns the index in `healthChecks`. Checks that only another release knows sort last. */
function checkIndexOf({ promise }: ReportedProblem): number {
  const index = healthChecks.findIndex(({ name }) => name === promise)
  return index === -1 ? healthChecks.length : index
}

/** Replaces "this node" with the member's name, because the text is shown on another node. */
const withNodeName = ({ name }: MemberReport, { what, ...problem }: ReportedProblem): ReportedProblem => ({
  ...problem,
  what: what.replaceAll('this node', `node ${name}`),
})

/** Matches whole names only, so that node-1 does not match node-10. */
const isNamedIn = (what: string, name: string): boolean =>
  what
    .split(`node ${name}`)
    .slice(1)
    .some(rest => !/^[\w-]/.test(rest))

function textFor(self: string, problem: Omit<ClusterProblem, 'text'>): string {
  const { nodes, what } = problem
  const text = textOf(problem)
  const isNamed =
    nodes.length === 0 || nodes.some(({ peerId, name }) => peerId === self || isNamedIn(what, name))
  return isNamed ? text : `on ${nodes.map(({ name }) => name).join(', ')}: ${text}`
}
