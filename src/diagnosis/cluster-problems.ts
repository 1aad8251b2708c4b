// Collects the problems of the whole cluster. The node that serves `status` asks all other members for their problems,
// and reports each problem once, with the nodes that have it.

import type { MemberWorkload, UnresponsiveMember } from '../api/health-check.ts'
import type { ProblemDetails, ProblemKind } from '../api/node-api.ts'
import { type ClusterState, checkMember, members } from '../cluster/cluster-state.ts'
import type { Clock } from '../core/clock.ts'
import { hasCode } from '../core/errors.ts'
import { decodeJson, encodeJson } from '../core/json.ts'
import type { Log } from '../core/log.ts'
import type { Rpc } from '../mesh/rpc.ts'
import { healthChecks } from './health-checks.ts'
import type { HealthReport } from './node-status.ts'
import type { TrackedProblem } from './problem-watch.ts'
import { textOf } from './problems.ts'

const method = 'node.problems'
const answerMsMax = 1000
/** The minimum interval between polls of the other members, regardless of the number of callers. */
const pollIntervalMsMin = 1000
/** Reports older than this are stale. */
const reportAgeMsMax = 60_000
const noReports: MemberReports = { reports: [], silent: [] }
/** Members at this cluster level or above serve the RPC method. */
const levelForProblems = 4

/** A problem as it is sent between members. Members of other releases may have other health checks. */
export interface ReportedProblem {
  readonly promise: string
  readonly kind: ProblemKind
  readonly severity: ProblemDetails['severity']
  readonly id: string
  readonly what: string
  readonly because?: string | undefined
  readonly todo: string | null
  readonly tone?: 'passing' | 'note' | undefined
  readonly sinceMs: number
}

/** The report of one member. */
export interface MemberReport extends MemberWorkload {
  readonly problems: readonly ReportedProblem[]
}

type Answer = Pick<MemberReport, 'problems' | 'runs' | 'archive'>

export interface ClusterProblem extends ReportedProblem {
  /** The line that `status` prints. */
  readonly text: string
  /** The affected nodes. Empty for a cluster-wide problem. */
  readonly nodes: readonly Pick<MemberReport, 'peerId' | 'name'>[]
}

export interface MemberReports {
  readonly reports: readonly MemberReport[]
  /** Members that did not respond, and may therefore have unreported problems. */
  readonly silent: readonly UnresponsiveMember[]
}

export interface MemberPoller {
  ask(): Promise<MemberReports>
  /** Returns the latest reports, unless they are stale. */
  last(): MemberReports
}

/** Polls all reachable members. Unreachable members are reported by another health check. */
export function createMemberPoller(init: {
  readonly self: string
  readonly rpc: Rpc
  readonly clock: Clock
  readonly log: Log
  readonly state: () => ClusterState
  /** Whether this node or any other member can reach the peer. */
  readonly isThere: (peerId: string) => boolean
  readonly levelOf: (peerId: string) => number
  /** Returns this node's own report. */
  readonly here: () => { readonly problems: readonly TrackedProblem[] } & Pick<
    MemberWorkload,
    'runs' | 'archive'
  >
}): MemberPoller {
  const { self, rpc, clock, log } = init
  let answer: { readonly atMs: number; readonly bytes: Uint8Array } = {
    atMs: Number.NEGATIVE_INFINITY,
    bytes: new Uint8Array(),
  }
  let asked: { readonly atMs: number; readonly others: Promise<MemberReports> } | undefined

  rpc.serve(method, from => {
    checkMember(init.state(), from)
    const atMs = clock.now()
    if (atMs - answer.atMs < pollIntervalMsMin) return answer.bytes
    const { problems, ...running } = init.here()
    const here: Answer = { problems: problems.map(toReported), ...running }
    answer = { atMs, bytes: encodeJson(here) }
    return answer.bytes
  })

  async function ask(peerId: string, name: string): Promise<MemberReport | UnresponsiveMember> {
    try {
      const body = await rpc.request(peerId, method, new Uint8Array(), { timeoutMs: answerMsMax })
      return { peerId, name, ...decodeJson<Answer>(body) }
    } catch (error) {
      log.debug({ peer: peerId, error: String(error) }, 'status: a member does not say what is wrong with it')
      const isOlder = hasCode(error, 'INVALID_ARGUMENT') && init.levelOf(peerId) < levelForProblems
      // A starting member may not serve the method yet, or may not know this node yet.
      const isStarting = hasCode(error, 'INVALID_ARGUMENT', 'UNAVAILABLE')
      return { peerId, name, why: isOlder ? 'older' : isStarting ? 'starting' : 'silent' }
    }
  }

  async function askAll(): Promise<MemberReports> {
    const others = members(init.state()).filter(({ peerId }) => peerId !== self && init.isThere(peerId))
    const answers = await Promise.all(others.map(({ peerId, name }) => ask(peerId, name)))
    return {
      reports: answers.filter(one => 'problems' in one),
      // A member that disconnected during the poll counts as unreachable, not as unresponsive.
      silent: answers.filter(one => 'why' in one).filter(({ peerId }) => init.isThere(peerId)),
    }
  }

  let last: { readonly atMs: number; readonly others: MemberReports } | undefined
  return {
    ask() {
      const atMs = clock.now()
      if (asked === undefined || atMs - asked.atMs >= pollIntervalMsMin) {
        const others = askAll()
        asked = { atMs, others }
        void others.then(found => {
          last = { atMs, others: found }
        })
      }
      return asked.others
    },
    last: () => (last === undefined || clock.now() - last.atMs > reportAgeMsMax ? noReports : last.others),
  }
}

function toReported({ promise, id, what, because, todo, tone, sinceMs }: TrackedProblem): ReportedProblem {
  const { name, kind, severity } = promise
  return { promise: name, kind, severity, id, what, because, todo, tone, sinceMs }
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
      nodes,
      sinceMs: Math.min(problem.sinceMs, known?.sinceMs ?? problem.sinceMs),
    })
  }
  for (const problem of own.problems) add(toReported(problem), own, problem.promise.scope === 'cluster')
  for (const one of others) for (const problem of one.problems) add(withNodeName(one, problem), one)
  return [...found.values()]
    .map(problem => ({ ...problem, text: textFor(own.peerId, problem) }))
    .sort((a, b) => checkIndexOf(a) - checkIndexOf(b))
}

/** Converts problems to the fields of `status`. */
export function toStatus(all: readonly ClusterProblem[]): HealthReport {
  const problems = all.filter(({ tone }) => tone !== 'note')
  return {
    problems: problems.map(({ text }) => text),
    problemKinds: problems.map(({ kind }) => kind),
    problemDetails: problems.map(({ promise, severity, what, because, todo, nodes, sinceMs, tone }) => ({
      promise,
      severity,
      what: because === undefined ? what : `${what}: ${because}`,
      todo,
      nodes,
      since: new Date(sinceMs).toISOString(),
      isPassing: tone === 'passing',
    })),
    notes: all.filter(({ tone }) => tone === 'note').map(({ text }) => text),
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
