// Sends this node's heartbeats, and notices when they have failed for too long.
import type { Cancel } from '../core/clock.ts'
import { GlynError } from '../core/errors.ts'
import { checkRow, otherClusterError } from './cache-mismatch.ts'
import type { EngineContext } from './engine-context.ts'
import type { ConfirmedView, NodeReport, NodeRow } from './log-store.ts'

/** The heartbeats of a killed predecessor may still arrive, but not those of half a minute. */
const foreignBeatsMax = 120

export interface Heartbeats {
  start(): void
  /** Ends the heartbeats. The last one is sent once no other is in flight, and says that this node has stopped. */
  stop(): void
  isIdle(): boolean
}

export function createHeartbeats(
  context: EngineContext,
  init: {
    readonly report: () => NodeReport
    readonly onView: (view: ConfirmedView, own: NodeRow, startedAt: number) => void
    /** Called once when no heartbeat has succeeded for so long that other nodes may be taking over. */
    readonly onLost: () => void
  },
): Heartbeats {
  const { self, clusterId, database, clock, timing, health, groups } = context
  let state: 'waiting' | 'beating' | 'stopping' | 'stopped' = 'waiting'
  let cancelNext: Cancel = () => {}
  let cancelLost: Cancel = () => {}
  let sent = 0
  /** The row's counter and the number of heartbeats sent, when this process first saw the row. */
  let base: { readonly counter: number; readonly sent: number } | undefined

  /** A timer must do this, because the statement may hang. */
  function expectSuccess(): void {
    cancelLost()
    cancelLost = clock.after(timing.deadBeats * timing.heartbeatMs, () => context.guard(init.onLost))
  }

  function beat(): void {
    const startedAt = clock.now()
    const report = init.report()
    // Only what was confirmed before the statement began must be in its view.
    const before = [...groups.values()].map(group => {
      const { term, confirmed } = group
      return { group, term, confirmed }
    })
    const next = (): void => {
      if (state === 'stopping') {
        sayStopped()
        return
      }
      state = 'waiting'
      cancelNext = clock.after(startedAt + timing.heartbeatMs - clock.now(), () => context.guard(beat))
    }
    state = 'beating'
    sent += 1
    context.settle(
      database.heartbeat(clusterId, self, report),
      view => {
        if (view.clusterId !== clusterId)
          throw otherClusterError(database.location, clusterId, view.clusterId)
        for (const { group, term, confirmed } of before) {
          const row = view.partitions[group.partition]
          if (row === undefined) throw missingRowError(database.location, group.partition)
          // An entry counts as lost even if this node has only heard of it, because it may be the last witness.
          checkRow(row, confirmed)
          // A failover may have lost a takeover whose leader had committed nothing.
          if (row.term < term && group.confirmed.index === confirmed.index)
            group.follow(row.term, null, 'the database has lost a takeover')
        }
        checkOwnCounter(view.nodes.find(({ id }) => id === self))
        if (state === 'beating') {
          expectSuccess()
          health.confirmed(view)
          init.onView(view, { id: self, counter: sent, report }, startedAt)
        }
        next()
      },
      error => {
        health.failed(error)
        next()
      },
    )
  }

  /** Two processes with one identity would take the partitions from each other indefinitely. */
  function checkOwnCounter(row: NodeRow | undefined): void {
    if (row === undefined) return
    // A heartbeat that has failed may still arrive, so all that were sent count.
    base ??= { counter: row.counter, sent }
    if (row.counter - base.counter - (sent - base.sent) <= foreignBeatsMax) return
    throw new GlynError(
      'IDENTITY_MISMATCH',
      `another running node has the identity ${self}, because its data directory is a copy of this one. Start one of ` +
        'them with an empty data directory',
    )
  }

  function sayStopped(): void {
    const finish = (): void => {
      state = 'stopped'
    }
    context.settle(
      database.heartbeat(clusterId, self, { ...init.report(), phase: 'stopped' }),
      finish,
      error => {
        health.failed(error)
        finish()
      },
    )
  }

  return {
    start() {
      expectSuccess()
      beat()
    },
    stop() {
      cancelNext()
      cancelLost()
      const isInFlight = state === 'beating'
      state = 'stopping'
      if (!isInFlight) context.guard(sayStopped)
    },
    isIdle: () => state === 'stopped',
  }
}

const missingRowError = (location: string, partition: number): GlynError =>
  new GlynError(
    'STORE_CORRUPT',
    `store ${location}: it has no row for partition ${partition}. Restore the database from a backup`,
  )
