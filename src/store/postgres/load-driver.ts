// Loads the `pg` driver, and shields its clients from the global settings of an application that uses the same copy.
import type { ClientConfig } from 'pg'

/** The parsers of the column types that our statements return, by OID. Any other value stays a string. */
const parsers: Readonly<Record<number, (text: string) => unknown>> = {
  16: text => text === 't', // boolean
  17: parseBytes, // bytea
  20: Number, // bigint: all are indexes, sequences or times, which fit in 53 bits
  21: Number, // smallint
  23: Number, // integer
  114: JSON.parse, // json
}

const types = { getTypeParser: (oid: number) => parsers[oid] ?? String }

/**
 * These fields of `pg.defaults` would change how statements run. The address, the credentials and `ssl` still fill in what
 * a URL omits, because ignoring them could turn encryption off.
 */
const ignoredDefaults = {
  binary: false,
  options: undefined,
  client_encoding: '',
  statement_timeout: false,
  lock_timeout: false,
  idle_in_transaction_session_timeout: false,
  query_timeout: false,
}

/** The import is lazy, so that other stores never load the driver. */
export async function loadDriver(): Promise<Pick<typeof import('pg'), 'Client' | 'Pool'>> {
  const { Client, Pool, defaults } = await import('pg')
  class ShieldedClient extends Client {
    constructor(config?: string | ClientConfig) {
      // The driver prefers a default to a false or empty option. It reads them only here, while no other code can run.
      const original = { ...defaults }
      Object.assign(defaults, ignoredDefaults)
      try {
        super({ ...(typeof config === 'string' ? { connectionString: config } : config), types })
      } finally {
        Object.assign(defaults, original)
      }
      warnOfMissingInternals(this)
    }
  }
  return { Client: ShieldedClient, Pool }
}

/** Driver fields that its types do not declare. */
export interface DriverInternals {
  readonly processID?: number | null
  readonly connection?: { readonly stream?: { destroy?(): void } }
  readonly ssl?: unknown
}

let hasWarned = false

/** The store works without these fields, but worse, and nothing else would show why. */
function warnOfMissingInternals({ processID, connection, ssl }: DriverInternals): void {
  const losses = [
    processID === undefined && 'every server is treated as a pooler (processID)',
    connection?.stream?.destroy === undefined &&
      'a connection that hangs cannot be closed (connection.stream)',
    ssl === undefined && 'PGSSLROOTCERT, PGSSLCERT, PGSSLKEY and sslrootcert=system do not work (ssl)',
  ].filter(loss => loss !== false)
  if (losses.length === 0 || hasWarned) return
  hasWarned = true
  process.emitWarning(
    `the installed pg lacks fields that the store needs, so ${losses.join(', and ')}. Install pg 8.23 without pg-native, or upgrade glyn-node`,
  )
}

/** Reads both formats of `bytea_output`. */
function parseBytes(text: string): Buffer {
  if (text.startsWith('\\x')) return Buffer.from(text.slice(2), 'hex')
  const toCharacter = (_: string, code: string): string =>
    code === '\\' ? code : String.fromCharCode(Number.parseInt(code, 8))
  return Buffer.from(text.replace(/\\(\\|[0-7]{3})/g, toCharacter), 'latin1')
}
