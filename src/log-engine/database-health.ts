// Records what this node knows about the state of the database, and logs the changes.
import type { Clock } from '../core/clock.ts'
import { messageOf } from '../core/errors.ts'
import type { Log } from '../core/log.ts'
import type { DatabaseHealth, DatabaseProblem } from '../replication/partition-engine.ts'
import { type ConfirmedView, isTransient } from './log-store.ts'

/** A refused statement is repeated well within this time, so a refusal that does not recur has been fixed. */
const refusalMsMax = 5000

export interface HealthRecord {
  /** Records a successful heartbeat. */
  confirmed(view: ConfirmedView): void
  /** Records a failed statement. */
  failed(error: unknown): void
  /** Records that no heartbeat has succeeded for too long. */
  lost(): void
  /** False from `lost` until the next successful heartbeat, and while the cluster is halted. */
  mayTakeOver(): boolean
  /** The permanent error of this node's recent statements, if any. */
  refusal(): string | undefined
  read(): DatabaseHealth
}

export function createHealthRecord(init: {
  readonly location: string
  readonly clock: Clock
  readonly log: Log
}): HealthRecord {
  const { location, clock, log } = init
  let halted: DatabaseProblem | null = null
  let unreachable: DatabaseProblem | null = null
  let refused: { readonly problem: DatabaseProblem; readonly lastAt: number } | null = null
  /** Why a statement has failed since the last successful heartbeat. */
  let lastFailure: string | null = null
  let oldestSnapshotMs: number | null = null

  const problemOf = (
    kind: DatabaseProblem['kind'],
    message: string,
    before: DatabaseProblem | null,
  ): DatabaseProblem => ({ kind, message, sinceMs: before?.sinceMs ?? clock.wallTime() })

  const currentRefusal = (): DatabaseProblem | null =>
    refused !== null && clock.now() - refused.lastAt < refusalMsMax ? refused.problem : null

  return {
    confirmed({ halt, oldestSnapshotMs: age }) {
      if (unreachable !== null) log.info({ store: location }, 'store: the database is available again')
      if (halt !== null && halted === null)
        log.error({ store: location }, `store: the cluster is halted: ${halt}`)
      halted = halt === null ? null : problemOf('halted', halt, halted)
      unreachable = null
      lastFailure = null
      oldestSnapshotMs = age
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
    },
    mayTakeOver: () => halted === null && unreachable === null,
    refusal: () => currentRefusal()?.message,
    read: () => ({ location, problem: halted ?? currentRefusal() ?? unreachable, oldestSnapshotMs }),
  }
}
