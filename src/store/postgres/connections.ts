// The way to the database: connections that come back after an outage or a switchover, and statements that are tried again
// where that is safe.
import { createHash } from 'node:crypto'
import type { PoolClient } from 'pg'
import { GlynError, isGlynError } from '../../core/errors.ts'
import { backoffMs, pause, realTimers, repeat } from '../../time/waiting.ts'
import { cut, idleInTransactionMs, openPool, type ServerFacts, type ServerPool } from './open-pool.ts'
import {
  isForeignName,
  isGivenUp,
  isReadOnly,
  leavesConnectionGood,
  standbyError,
  toStoreError,
} from './postgres-errors.ts'
import type { PostgresSettings } from './postgres-options.ts'

/** Runs statements. The rows are in the order of the answer. */
export interface Session {
  /**
   * A statement whose answer must not be that of a standby has a column `isStandby`, `pg_is_in_recovery()`: a pooler may lead
   * to another server than the one that was greeted. Such an answer is an outage.
   */
  query<Row>(text: string, values?: readonly unknown[]): Promise<readonly Row[]>
  /** Everything of `action` or nothing, with statements that see what was committed before each of them. */
  transaction<T>(action: () => Promise<T>): Promise<T>
}

export interface Connections {
  readonly location: string
  /**
   * Runs `action` on a connection to the primary. It is run again when the database wrote nothing of it: it gave the
   * transaction up for the sake of another, or is not the primary any more; and, when `isRepeatable`, also when the connection
   * was lost. Waits for an outage to end, for `connectTimeoutMs` at most. Throws GlynErrors.
   */
  run<T>(action: (session: Session) => Promise<T>, options?: { readonly isRepeatable?: boolean }): Promise<T>
  /** Waits for what runs. */
  close(): Promise<void>
}

/** A transaction that was given up this often stands in a crowd that more tries do not help. */
const attemptsMax = 20
const backoff = { backoffMsMin: 25, backoffMsMax: 1000 }
/** Callers that wait for a connection; a node has fewer unless the database stands still. */
const waitingMax = 10_000
/** A statement that takes longer may have lost its server without a word: another look at the address tells, and so on, since a failover takes its time. */
const doubtMs = 3000

export function createConnections(settings: PostgresSettings): Connections {
  const { location, connectTimeoutMs, statementTimeoutMs } = settings
  let opening: Promise<ServerPool> | null = null
  let finding: Promise<void> | null = null
  let looking: Promise<ServerFacts | null> | null = null
  const names = new Map<string, string>()
  /** False: a pooler does not keep the names of statements apart. */
  let mayName = true
  const running = new Set<Promise<unknown>>()
  let closing: Promise<void> | null = null
  let failures = 0
  /**
   * Raised when a connection is lost or leads to no primary: the others were made to the same server, and are not used again.
   * Without that a pool would stay on a demoted primary for as long as it is busy.
   */
  let generation = 1
  const generations = new WeakMap<PoolClient, number>()

  /** A statement with a name is planned once per connection: planning takes longer than running it. One name is one text. */
  function nameOf(text: string, values: readonly unknown[]): { readonly name?: string } {
    if (values.length === 0 || !mayName) return {}
    const name = names.get(text) ?? `glyn_${createHash('sha256').update(text).digest('hex').slice(0, 24)}`
    names.set(text, name)
    return { name }
  }

  function distrust(before: number): void {
    if (generation !== before) return
    generation += 1
    finding = null
  }

  /** One that was made since the last outage. */
  async function connect({ pool, findPrimary }: ServerPool): Promise<PoolClient> {
    for (;;) {
      finding ??= findPrimary()
      const current = generation
      try {
        await finding
        const client = await pool.connect()
        const made = generations.get(client) ?? current
        generations.set(client, made)
        if (made === generation) return client
        cut(client)
        client.release(true)
      } catch (error) {
        finding = null
        // A standby was met, and no primary; what else goes wrong may concern one connection only.
        if (isGlynError(error)) distrust(current)
        throw error
      }
    }
  }

  async function attempt<T>(action: (session: Session) => Promise<T>, sent: () => void): Promise<T> {
    opening ??= openPool(settings)
    const server = await opening
    if (server.pool.waitingCount >= waitingMax) {
      throw new GlynError(
        'OVERLOADED',
        `store ${location}: ${waitingMax} calls wait for a connection already`,
      )
    }
    const client = await connect(server)
    const made = generations.get(client) ?? generation
    const facts = server.factsOf(client)
    failures = 0
    sent()
    let isGood = true
    const query = async <Row>(text: string, values: readonly unknown[] = []): Promise<readonly Row[]> => {
      let isWaiting = true
      const endDoubt = repeat(realTimers, doubtMs, async () => {
        if (!(await hasMoved(server, facts)) || !isWaiting) return
        distrust(made)
        cut(client)
      })
      try {
        const { rows } = await client.query({ ...nameOf(text, values), text, values: [...values] })
        if (settings.needsPrimary && rows[0]?.isStandby === true) throw standbyError(location)
        return rows as Row[]
      } catch (error) {
        // By its settings, and not because it was demoted: another connection would find the same.
        if (isReadOnly(error) && facts?.isReadOnly === true) throw toStoreError(error, location)
        isGood &&= leavesConnectionGood(error)
        throw error
      } finally {
        isWaiting = false
        endDoubt()
      }
    }
    const transaction = async <R>(inner: () => Promise<R>): Promise<R> => {
      await query('begin isolation level read committed')
      try {
        if (facts?.isPooled === true) await query(transactionSettings, [`${statementTimeoutMs}`])
        const value = await inner()
        await query('commit')
        return value
      } catch (error) {
        if (isGood) {
          await query('rollback').catch(() => {
            // The server rolls back when the connection ends, and it ends now. What went wrong first is thrown on.
            isGood = false
          })
        }
        throw error
      }
    }
    try {
      return await action({ query, transaction })
    } finally {
      // A connection in doubt is cut: its end would wait for an answer that may never come.
      if (!isGood) {
        cut(client)
        distrust(made)
      }
      client.release(!isGood)
    }
  }

  /**
   * A server that lost its power says nothing, and its address may lead to the new primary long ago. When another server
   * answers there, what waits for the old one is given up: nobody knows whether it was written.
   */
  async function hasMoved(server: ServerPool, known: ServerFacts | undefined): Promise<boolean> {
    if (known === undefined || known.isPooled) return false
    looking ??= server
      .findPrimary()
      .then(server.probe)
      // Nobody answers there either: a statement has its deadline.
      .catch(() => null)
      .finally(() => {
        looking = null
      })
    const found = await looking
    return found !== null && found.started !== known.started
  }

  async function runAll<T>(
    action: (session: Session) => Promise<T>,
    { isRepeatable = false }: { readonly isRepeatable?: boolean },
  ): Promise<T> {
    const deadline = performance.now() + connectTimeoutMs
    for (let number = 1; ; number += 1) {
      let isSent = false
      try {
        return await attempt(action, () => {
          isSent = true
        })
      } catch (error) {
        if (isForeignName(error) && number < attemptsMax) {
          mayName = false
          continue
        }
        const meant = toStoreError(error, location)
        const isLost = meant instanceof GlynError && meant.code === 'UNAVAILABLE' && (!isSent || isRepeatable)
        const isOutage = isLost || isReadOnly(error)
        if (isOutage) failures += 1
        const pauseMs = backoffMs(isOutage ? failures : number, backoff, Math.random)
        const mayTry = isGivenUp(error)
          ? number < attemptsMax
          : isOutage && performance.now() + pauseMs < deadline
        if (!mayTry) throw meant
        await pause(realTimers, pauseMs)
      }
    }
  }

  return {
    location,
    async run(action, options = {}) {
      if (closing !== null) throw new GlynError('SHUTTING_DOWN', `store ${location}: it is closed`)
      const work = runAll(action, options)
      running.add(work)
      try {
        return await work
      } finally {
        running.delete(work)
      }
    },
    async close() {
      closing ??= (async () => {
        await Promise.allSettled(running)
        // One that never was, because its options are wrong, needs no end; who called was told why.
        const server = await opening?.catch(() => null)
        await server?.end()
      })()
      await closing
    },
  }
}

/** Of a session that the next transaction of somebody else may get: for this transaction only. */
const transactionSettings = `
select set_config('statement_timeout', $1, true),
  set_config('idle_in_transaction_session_timeout', '${idleInTransactionMs}', true),
  set_config('enable_seqscan', 'off', true),
  case when current_setting('synchronous_commit', true) = 'off' then set_config('synchronous_commit', 'on', true) end`
