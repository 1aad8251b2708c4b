// The types of health checks and their findings. Released output calls a health check a "promise".
import type { ProblemKind } from '../api/node-api.ts'
import { capitalized } from '../core/format.ts'
import type { StatusSources } from './status-sources.ts'

/** One violation that a health check found. */
export interface Finding {
  /**
   * Identifies the subject, such as a member, query or partition. The id stays the same when the text changes, and is
   * the same on every node; the id of a node-local finding starts with the peer id. This lets a problem keep its start
   * time and be reported only once.
   */
  readonly id: string
  /** Describes the problem and what it affects. Other nodes replace "this node" with the node's name. */
  readonly what: string
  /** The message of the underlying error. */
  readonly because?: string | undefined
  /** The suggested fix, or null if `what` includes it. */
  readonly todo: string | null
  /** The wall-clock time at which the problem began. Defaults to the time at which this node first detected it. */
  readonly sinceMs?: number
  /**
   * `passing` marks a transient condition that needs no action, and `note` is informational. Neither fails the check.
   * If omitted, the check fails.
   */
  readonly tone?: 'passing' | 'note' | undefined
}

interface Guarantee {
  /** A name of one or two words. It appears in metrics and API responses, so it must never change. */
  readonly name: string
  /** The guarantee, as one sentence. */
  readonly holds: string
  /** Where the guarantee is documented: `G1` to `G7` of docs/concepts.md, or pages whose introduction states it. */
  readonly promisedIn: readonly string[]
}

/** A guarantee that running nodes monitor. */
export interface HealthCheck extends Guarantee {
  readonly kind: ProblemKind
  /** The severity of an alert. `critical` justifies paging an operator at night. */
  readonly severity: 'critical' | 'warning' | 'info'
  /** The maximum time until a node that can observe a violation reports it. */
  readonly reportedWithinMs: number
  /** Shorter violations are not reported, because they may resolve automatically. Defaults to 0. */
  readonly gracePeriodMs?: number
  /**
   * If set, a violation is reported as transient during the grace period, with this advice. If omitted, nothing is
   * reported until that period ends.
   */
  readonly gracePeriodAdvice?: string
  /**
   * The scope of the check. `explain` also runs `partition` checks, with `only` set in the sources. One node evaluates
   * a `cluster` check for all members.
   */
  readonly scope?: 'partition' | 'cluster'
  /** Returns the violations that this node can see. It runs every few seconds, so it must be pure and cheap. */
  readonly find: (sources: StatusSources) => readonly Finding[]
}

/** A guarantee that only tests can verify, because a running node cannot detect a violation. */
export interface TestedGuarantee extends Guarantee {
  /** The test files that would fail. */
  readonly tests: readonly string[]
}

/** A finding, with the health check that produced it. */
export interface Problem extends Finding {
  readonly promise: HealthCheck
  /** The line that `status` prints. */
  readonly text: string
}

/** Formats a finding for `status`: the problem, then the suggested fix. */
export function textOf({ what, because, todo, tone }: Omit<Finding, 'id' | 'sinceMs'>): string {
  if (tone === 'passing') return `${what}; ${todo ?? ''}`
  if (because === undefined) return todo === null ? what : `${what}: ${todo}`
  if (todo === null) return `${what}: ${because}`
  return `${what}: ${because}. ${todo.startsWith('glyn-node ') ? todo : capitalized(todo)}`
}
