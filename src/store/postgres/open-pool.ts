// Opens connections to the primary only. Several hosts are probed in parallel, each with its own deadline, and the
// first primary wins, so a host that is down causes no delay.
import type { ClientBase, ClientConfig, Pool, PoolClient } from 'pg'
import { GlynError, hasCode, isGlynError } from '../../core/errors.ts'
import { unreadableUrl } from './connection-url.ts'
import { durableCommitSettings } from './durable-commit.ts'
import { type DriverInternals, loadDriver } from './load-driver.ts'
import { codeOf, isRefusal, standbyError, toStoreError, toUnknownOutcome } from './postgres-errors.ts'
import type { PostgresHost } from './postgres-hosts.ts'
import type { PostgresSettings } from './postgres-options.ts'
import { connectionConfig } from './tls-settings.ts'
import { warnOfIgnoredParameters } from './url-parameters.ts'

/** Information about the server behind a connection. */
export interface ServerInfo {
  /** The server's start time, which identifies both the server and its current run. */
  readonly started: string
  /** True if the server was read-only at the handshake. */
  readonly isReadOnly: boolean
  /** True behind a pooler. The next transaction may get another session, so session settings must not be changed. */
  readonly isPooled: boolean
}

export interface ServerPool {
  readonly pool: Pool
  infoOf(client: PoolClient): ServerInfo | undefined
  /**
   * Finds the primary among several hosts, or returns immediately if there is one host. Throws UNAVAILABLE or a
   * connection error.
   */
  findPrimary(): Promise<void>
  /** Returns information about the server that a new connection reaches now. */
  probe(): Promise<ServerInfo>
  /** Closes all connections, without waiting for an unresponsive server. */
  end(): Promise<void>
}

/** Each of several hosts must answer within `connectTimeoutMs` divided by this number. */
const hostShare = 5
/**
 * A node that freezes in a transaction holds locks that its successor needs, so the database ends the session after
 * this time.
 */
export const idleInTransactionMs = 2000
/** Lets the kernel detect a vanished peer on an idle connection. Its default is two hours. */
const keepAliveMs = 10_000
/** A live server acknowledges a close well within this time. */
const closeTimeoutMs = 1000

/** Creates the pool without connecting. */
export async function openPool(settings: PostgresSettings): Promise<ServerPool> {
  const { hosts, location, poolSize, connectTimeoutMs, statementTimeoutMs } = settings
  const { Client, Pool } = await loadDriver()
  const warnings = new Set<string>()
  const warn = (message: string): void => {
    if (!warnings.has(message)) process.emitWarning(message)
    warnings.add(message)
  }
  const configOf = ({ url }: PostgresHost): ClientConfig => connectionConfig(url, { Client, location, warn })
  for (const host of hosts) {
    try {
      configOf(host)
    } catch (error) {
      if (isGlynError(error)) throw error
      if (error instanceof URIError || codeOf(error) === 'ERR_INVALID_URL') throw unreadableUrl()
      // The error may contain the connection string with its password, so report only the code.
      const code = codeOf(error) || 'it cannot be read'
      throw new GlynError(
        'INVALID_CONFIGURATION',
        `store ${location}: the connection string cannot be used (${code}); allowed: postgres://user:password@host:5432/database, with readable files for sslrootcert, sslcert and sslkey`,
      )
    }
  }
  const infos = new WeakMap<object, ServerInfo>()
  const hostMs = hosts.length === 1 ? connectTimeoutMs : Math.ceil(connectTimeoutMs / hostShare)
  let primary = hosts[0] as PostgresHost

  /** The handshake before a connection is used. It identifies the server and applies the session settings. */
  async function handshake(client: ClientBase): Promise<ServerInfo> {
    const values = [
      `${statementTimeoutMs}`,
      `${idleInTransactionMs}`,
      (client as unknown as DriverInternals).processID,
    ]
    // The driver's types lack the per-statement timeout.
    const handshakeQuery = { text: handshakeSql, values, query_timeout: connectTimeoutMs }
    try {
      const { rows } = await client.query<ServerInfo & { readonly isStandby: boolean }>(handshakeQuery)
      const [row] = rows
      if (row === undefined || row.isStandby) throw standbyError(location)
      infos.set(client, row)
      return row
    } catch (error) {
      // A graceful close could wait indefinitely.
      destroyConnection(client)
      throw isRefusal(error) ? error : toUnknownOutcome(error, location)
    }
  }

  async function probe(host: PostgresHost): Promise<ServerInfo> {
    const client = new Client({ ...configOf(host), connectionTimeoutMillis: hostMs })
    // Errors also reject the pending call, which reports them.
    client.on('error', () => {})
    try {
      await client.connect()
      return await handshake(client)
    } finally {
      destroyConnection(client)
    }
  }

  const pool = new Pool({
    // The pool connects on demand, so each new client must use the current primary.
    Client: class extends Client {
      constructor(config?: ClientConfig) {
        super({ ...config, ...configOf(primary) })
      }
    },
    application_name: 'glyn-node',
    max: poolSize,
    connectionTimeoutMillis: connectTimeoutMs,
    // The client times out after the server, because only a server-side timeout has a known outcome.
    query_timeout: statementTimeoutMs + 1000,
    keepAlive: true,
    keepAliveInitialDelayMillis: keepAliveMs,
    idleTimeoutMillis: 60_000,
    onConnect: handshake as (client: ClientBase) => void,
  })
  // The pool drops a lost idle connection, and the next call opens a new one.
  pool.on('error', () => {})
  const clients = new Set<PoolClient>()
  pool.on('connect', client => {
    clients.add(client)
    // If the connection is in use, its statement fails and reports the error.
    client.on('error', () => {})
  })
  pool.once('connect', () => warnOfIgnoredParameters(primary.url.pairs, location))
  pool.on('remove', client => clients.delete(client))

  return {
    pool,
    infoOf: client => infos.get(client),
    async findPrimary() {
      if (hosts.length === 1) return
      const failures = new Map<PostgresHost, Error>()
      /** A read-only server is the fallback, because it can still serve reads. */
      let readable: PostgresHost | undefined
      const found = hosts.map(async host => {
        try {
          if (!(await probe(host)).isReadOnly) return host
          readable ??= host
        } catch (error) {
          failures.set(host, toStoreError(error, host.url.isAmbiguous ? location : host.name))
        }
        throw new Error('it is not the one')
      })
      const host = await Promise.any(found).catch(() => readable)
      if (host === undefined) throw noPrimary(location, failures)
      primary = host
    },
    probe: () => probe(primary),
    async end() {
      const timer = setTimeout(() => {
        for (const client of clients) destroyConnection(client)
      }, closeTimeoutMs)
      await pool.end()
      clearTimeout(timer)
    },
  }
}

/** Destroys a connection without a graceful close. */
export function destroyConnection(client: ClientBase): void {
  ;(client as unknown as DriverInternals).connection?.stream?.destroy?.()
}

function noPrimary(location: string, failures: ReadonlyMap<PostgresHost, Error>): GlynError {
  const errors = [...failures.values()]
  const settled = errors.find(error => !hasCode(error, 'UNAVAILABLE'))
  const isHopeless = errors.every(error => !hasCode(error, 'UNAVAILABLE'))
  const each = errors.map(({ message }) => message.replace(/^store /, '')).join('; ')
  const text = `store ${location}: none of the ${failures.size} servers is a reachable primary: ${each}`
  return new GlynError(
    isHopeless && hasCode(settled, 'INVALID_CONFIGURATION') ? settled.code : 'UNAVAILABLE',
    text,
  )
}

/**
 * An acknowledged append is durable regardless of the database's `synchronous_commit`. `enable_seqscan` is
 * off because every statement has an index, and a plan made for a small table must not scan it once it is large. `jit`
 * is off because compiling takes far longer than any of our statements. A stricter isolation level would only cause
 * retries. A pooler is recognized by its different process id. Behind one, no session setting is changed, because other
 * clients get the session next.
 */
const handshakeSql = `
select pg_is_in_recovery() as "isStandby",
  pg_is_in_recovery() or current_setting('default_transaction_read_only') = 'on' as "isReadOnly",
  pg_backend_pid() is distinct from $3::integer as "isPooled",
  pg_postmaster_start_time()::text as "started",
  case when pg_backend_pid() = $3::integer then
    set_config('statement_timeout', $1::text, false) || set_config('idle_in_transaction_session_timeout', $2::text, false) ||
    set_config('enable_seqscan', 'off', false) || set_config('jit', 'off', false) ||
    set_config('default_transaction_isolation', 'read committed', false) ||
    ${durableCommitSettings('session')}
  end as "settings"`
