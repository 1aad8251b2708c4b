// Records what this node knows about the state of the database, and logs the changes.
import type { Cancel, Clock } from '../core/clock.ts'
import { messageOf } from '../core/errors.ts'
import type { Log } from '../core/log.ts'
import { repeat } from '../time/waiting.ts'
import type { CommitWatch } from './commit-watch.ts'
import { type ConfirmedView, isTransient, type LogStore } from './log-store.ts'

/** A refused statement is repeated well within this time, so a refusal that does not recur has been fixed. */
const refusalMsMax = 5000
/** While the node cannot commit, it asks the server this often what its statements wait for. */
const obstacleIntervalMs = 1000
/** An obstacle is not visible between two attempts of a statement, so it is remembered this long. */
const obstacleMsMax = 5000

export interface DatabaseProblem {
  /**
   * - `unreachable`: this node's heartbeats or commits have not succeeded for seconds. It resumes automatically.
   * - `refused`: statements fail until an operator acts, for example because a privilege is missing.
   * - `halted`: a node has found that the database lost confirmed entries.
   */
  readonly kind: 'unreachable' | 'refused' | 'halted'
  readonly message: string
  /** Wall time. */
  readonly sinceMs: number
}

export interface DatabaseHealth {
  /** The display name, without a password. */
  readonly location: string
  readonly problem: DatabaseProblem | null
  /** The age of the oldest snapshot that any session holds, or null if it is unknown. A long one slows commits. */
  readonly oldestSnapshotMs: number | null
  /** True if the server refuses to reveal its identity, so that only a cache can show a restore. */
  readonly isServerUnknown: boolean
  /** Whether the last heartbeat of this member said that it has stopped, and not because of its disk. */
  hasStopped(peerId: string): boolean
}

export interface HealthRecord {
  /** Records a successful heartbeat. */
  confirmed(view: ConfirmedView): void
  /** Records a failed statement. */
  failed(error: unknown): void
  /** Records that no heartbeat has succeeded for too long. */
  lost(): void
  /** False from `lost` until the next successful heartbeat, while the node is blocked, and while the cluster is halted. */
  mayTakeOver(): boolean
  /** The permanent error of this node's recent statements, if any. */
  refusal(): string | undefined
  read(): DatabaseHealth
  stop(): void
}

export function createHealthRecord(init: {
  readonly database: Pick<LogStore, 'location' | 'findObstacle'>
  readonly watch: Pick<CommitWatch, 'isBlocked' | 'problem'>
  readonly clock: Clock
  readonly log: Log
}): HealthRecord {
  const { database, watch, clock, log } = init
  const { location } = database
  let halted: DatabaseProblem | null = null
  let unreachable: DatabaseProblem | null = null
  let refused: { readonly problem: DatabaseProblem; readonly lastAt: number } | null = null
  /** Why a statement has failed since the last successful heartbeat. */
  let lastFailure: string | null = null
  /** Heartbeats succeed, but commits do not. */
  let blocked: DatabaseProblem | null = null
  let obstacle: { readonly text: string; readonly seenAt: number } | null = null
  /** Non-null exactly while `unreachable` or `blocked` is. */
  let stopSearch: Cancel | null = null
  let lastView: ConfirmedView | undefined

  const hasStopped = (peerId: string): boolean =>
    lastView?.nodes.some(
      ({ report }) => report.node.peerId === peerId && report.phase === 'stopped' && !report.hasFailed,
    ) === true

  const problemOf = (
    kind: DatabaseProblem['kind'],
    message: string,
    before: DatabaseProblem | null,
  ): DatabaseProblem => ({ kind, message, sinceMs: before?.sinceMs ?? clock.wallTime() })

  const currentRefusal = (): DatabaseProblem | null =>
    refused !== null && clock.now() - refused.lastAt < refusalMsMax ? refused.problem : null

  async function findObstacle(): Promise<void> {
    try {
      const text = await database.findObstacle()
      if (text !== null) obstacle = { text, seenAt: clock.now() }
    } catch (error) {
      log.debug({ error: messageOf(error) }, 'store: could not find out what the statements wait for')
    }
  }

  function setSearching(isSearching: boolean): void {
    if (isSearching) stopSearch ??= repeat(clock, obstacleIntervalMs, findObstacle)
    else {
      stopSearch?.()
      stopSearch = null
    }
  }

  const withObstacle = (problem: DatabaseProblem | null): DatabaseProblem | null =>
    problem === null || obstacle === null || clock.now() - obstacle.seenAt >= obstacleMsMax
      ? problem
      : { ...problem, message: `${problem.message}. ${obstacle.text}` }

  function reviewCommits(): void {
    const error = watch.problem()
    if (error !== null && blocked === null) log.warn({ error }, 'store: this node cannot commit')
    if (error === null && blocked !== null) log.info({ store: location }, 'store: this node can commit again')
    blocked = error === null ? null : problemOf('unreachable', error, blocked)
    setSearching(blocked !== null)
  }

  return {
    confirmed(view) {
      const { halt } = view
      if (unreachable !== null) log.info({ store: location }, 'store: the database is available again')
      if (halt !== null && halted === null)
        log.error({ store: location }, `store: the cluster is halted: ${halt}`)
      halted = halt === null ? null : problemOf('halted', halt, halted)
      unreachable = null
      lastFailure = null
      lastView = view
      reviewCommits()
    },
    failed(error) {
      const message = messageOf(error)
      lastFailure = message
      if (unreachable !== null) unreachable = { ...unreachable, message }
      if (isTransient(error)) {
        log.debug({ error: message }, 'store: a statement failed')
        return
      }
      const before = currentRefusal()
      if (before === null)
        log.error({ store: location }, `store: the database refuses statements: ${message}`)
      refused = { problem: problemOf('refused', message, before), lastAt: clock.now() }
    },
    lost() {
      const message = lastFailure ?? `store ${location}: it does not answer`
      log.warn(
        { error: message },
        'store: the database is unavailable, so this node leads nothing until it is back',
      )
      unreachable = problemOf('unreachable', message, unreachable)
      setSearching(true)
    },
    mayTakeOver: () => halted === null && unreachable === null && !watch.isBlocked(),
    refusal: () => currentRefusal()?.message,
    read: () => ({
      location,
      problem: halted ?? currentRefusal() ?? withObstacle(unreachable ?? blocked),
      oldestSnapshotMs: lastView?.oldestSnapshotMs ?? null,
      isServerUnknown: lastView?.server.current === null,
      hasStopped,
    }),
    stop: () => setSearching(false),
  }
}
