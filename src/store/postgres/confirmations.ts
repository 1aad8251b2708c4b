// Confirms that visible rows are durable. With a synchronous standby, a commit's rows stay invisible until the standby
// has them. If the server restarts or the wait is cancelled (`pg_cancel_backend`), they become visible without being
// replicated. A row that was read is therefore known to be durable only once a later commit completes, since that
// commit follows it in the WAL.
import { GlynError } from '../../core/errors.ts'
import { realTimers, withHardDeadline } from '../../time/waiting.ts'
import type { Connections } from './connections.ts'
import { durableCommitSettings } from './durable-commit.ts'
import { toUnknownOutcome } from './postgres-errors.ts'

/** A commit that takes longer is assumed to be waiting for a standby that is down. */
const confirmMsMax = 5000
/** An append that takes longer needs a confirmation. */
const slowAppendMs = 2000

export interface Confirmations {
  /**
   * Resolves once everything readable before the call is as durable as an acknowledged append. Throws UNAVAILABLE if
   * the database does not confirm in time. Concurrent callers share one commit and one connection.
   */
  confirm(): Promise<void>
  /**
   * Tracks an append. A slow one resolves only after a confirmation, because its wait may have been cancelled behind a
   * proxy that drops the server's warning.
   */
  watch<T>(append: Promise<T>): Promise<T>
}

/**
 * A commit made only for confirmation. Its timeout starts at `sent`, because waiting for a connection says nothing
 * about standbys.
 */
interface Probe {
  readonly sent: Promise<void>
  readonly done: Promise<void>
}

export function createConfirmations(connections: Connections): Confirmations {
  const { location } = connections
  let currentProbe: Probe | undefined

  function startProbe(): Probe {
    const { promise: sent, resolve: send } = Promise.withResolvers<void>()
    const run = async (): Promise<void> => {
      try {
        await connections.run(
          session => {
            send()
            return session.query(confirmText)
          },
          { isRepeatable: true },
        )
      } finally {
        currentProbe = undefined
        send()
      }
    }
    currentProbe = { sent, done: run() }
    return currentProbe
  }

  async function end({ sent, done }: Probe): Promise<void> {
    await sent
    await withHardDeadline(realTimers, confirmMsMax, () => done, { late: () => unconfirmed(location) })
  }

  async function confirm(): Promise<void> {
    // A commit in flight may precede what the caller has read, so such callers share the next one.
    const before = currentProbe
    if (before !== undefined) {
      await end(before).catch((error: unknown) => {
        if (currentProbe === before) throw error
      })
    }
    await end(currentProbe ?? startProbe())
  }
  return {
    confirm,
    async watch(append) {
      const startedMs = performance.now()
      const result = await append
      if (performance.now() - startedMs > slowAppendMs)
        await confirm().catch((error: unknown) => {
          throw toUnknownOutcome(error, location)
        })
      return result
    },
  }
}

/**
 * Writes a few bytes to the WAL without changing a table. It makes its commit durable, because a pooled session may
 * have another client's settings.
 */
const confirmText = `
select pg_logical_emit_message(true, 'glyn-node', ''),
  ${durableCommitSettings('transaction')}`

const unconfirmed = (location: string): GlynError =>
  new GlynError(
    'UNAVAILABLE',
    `store ${location}: it has not confirmed a commit for ${confirmMsMax} ms. If it has synchronous standbys, a required one is down: start it, or remove it from synchronous_standby_names`,
  )
