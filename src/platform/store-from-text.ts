// Creates a shared store from its URL on the command line.
import { GlynError } from '../core/errors.ts'
import { postgresStore } from '../store/postgres/postgres-store.ts'
import type { SharedStore } from '../store/shared-store.ts'

/**
 * Accepts `postgres://user:password@host:5432/database`, with `?schema=name` for a schema other than `glyn`. Throws
 * INVALID_CONFIGURATION, whose message never includes the password.
 */
export function storeFromText(text: string): SharedStore {
  if (!/^postgres(ql)?:\/\//.test(text)) {
    throw new GlynError(
      'INVALID_CONFIGURATION',
      'the store type is unknown; allowed: sqlite, memory, postgres://…',
    )
  }
  const queryStart = text.indexOf('?')
  if (queryStart === -1) return postgresStore({ connectionString: text })
  // `schema` is our parameter, not the driver's. The other parameters are passed on unchanged.
  const pairs = text.slice(queryStart + 1).split('&')
  const schema = pairs.find(pair => pair.startsWith('schema='))?.slice('schema='.length)
  const others = pairs.filter(pair => !pair.startsWith('schema=')).join('&')
  const connectionString =
    others === '' ? text.slice(0, queryStart) : `${text.slice(0, queryStart)}?${others}`
  return postgresStore({ connectionString, ...(schema === undefined ? {} : { schema }) })
}
