// Parses the URL of a store on the command line.
import { GlynError } from '../core/errors.ts'
import type { PostgresOptions } from '../store/postgres/postgres-options.ts'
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
  if (!/^postgres(ql)?:\/\//.test(text)) {
    throw new GlynError(
      'INVALID_CONFIGURATION',
      'the store type is unknown; allowed: sqlite, memory, postgres://…',
    )
  }
  const queryStart = text.indexOf('?')
  if (queryStart === -1) return { mode: 'shared', options: { connectionString: text } }
  // `schema` and `mode` are our parameters, not the driver's. The other parameters are passed on unchanged.
  const query = text.slice(queryStart + 1)
  const pairs = query.split('&')
  const valuesOf = (name: string): string[] =>
    pairs.filter(pair => pair.startsWith(`${name}=`)).map(pair => pair.slice(name.length + 1))
  const [schema] = valuesOf('schema')
  const modes = valuesOf('mode')
  // A mistyped mode must not create a store of the other kind. The value is not shown, because it may belong to a password.
  if (modes.some(mode => mode !== 'log') || (modes.length === 0 && /(^|[?&;,])mode=/i.test(query))) {
    throw new GlynError(
      'INVALID_CONFIGURATION',
      'the mode in the store URL cannot be read; allowed: ?mode=log, or &mode=log after another parameter. Omit it for a shared store',
    )
  }
  const others = pairs.filter(pair => !/^(schema|mode)=/.test(pair)).join('&')
  const connectionString =
    others === '' ? text.slice(0, queryStart) : `${text.slice(0, queryStart)}?${others}`
  return {
    mode: modes.length === 0 ? 'shared' : 'log',
    options: { connectionString, ...(schema === undefined ? {} : { schema }) },
  }
}

/** Creates a shared store for direct access, without a node. Throws INVALID_ARGUMENT for the URL of a log. */
export function storeFromText(text: string): SharedStore {
  const { mode, options } = parseStoreUrl(text)
  if (mode === 'shared') return postgresStore(options)
  throw new GlynError(
    'INVALID_ARGUMENT',
    '--store with mode=log cannot be used here, because only nodes read and write a log. Start a node on that store, and name the node with --data-dir or --url',
  )
}
