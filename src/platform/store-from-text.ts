// Parses the URL of a store on the command line.
import { GlynError } from '../core/errors.ts'
import { parseConnectionUrl, toPostgresOptions } from '../store/postgres/connection-url.ts'
import { checkPostgresOptions, type PostgresOptions } from '../store/postgres/postgres-options.ts'
import { postgresStore } from '../store/postgres/postgres-store.ts'
import type { SharedStore } from '../store/shared-store.ts'

export interface StoreUrl {
  /** `log` if PostgreSQL commits the partition logs, and `shared` if it only stores the events. */
  readonly mode: 'log' | 'shared'
  readonly options: PostgresOptions
}

/**
 * Accepts `postgres://user:password@host:5432/database`, with `?schema=name` for a schema other than `glyn`, and
 * `?mode=log`. Throws INVALID_CONFIGURATION, whose message never includes the password.
 */
export function parseStoreUrl(text: string): StoreUrl {
  const url = parseConnectionUrl(text)
  if (url === null) {
    throw new GlynError(
      'INVALID_CONFIGURATION',
      'the store type is unknown; allowed: sqlite, memory, postgres://…',
    )
  }
  const modes = url.pairs.filter(pair => pair.startsWith('mode='))
  const isMisplaced = modes.length === 0 && url.pairs.some(pair => /(^|[?;,])mode=/i.test(pair))
  // A mistyped mode must not create a store of the other kind. The value is not shown, because it may belong to a password.
  if (isMisplaced || modes.some(mode => mode !== 'mode=log')) {
    throw new GlynError(
      'INVALID_CONFIGURATION',
      'the mode in the store URL cannot be read; allowed: ?mode=log, or &mode=log after another parameter. Omit it for a shared store',
    )
  }
  return { mode: modes.length === 0 ? 'shared' : 'log', options: toPostgresOptions(url) }
}

/** Call it only after a connection has succeeded. */
export const provenLocationOf = (text: string): string =>
  checkPostgresOptions(parseStoreUrl(text).options).provenLocation

/** Creates a shared store for direct access, without a node. Throws INVALID_ARGUMENT for the URL of a log. */
export function storeFromText(text: string): SharedStore {
  const { mode, options } = parseStoreUrl(text)
  if (mode === 'shared') return postgresStore(options)
  throw new GlynError(
    'INVALID_ARGUMENT',
    '--store with mode=log cannot be used here, because only nodes read and write a log. Start a node on that store, and name the node with --data-dir or --url',
  )
}
