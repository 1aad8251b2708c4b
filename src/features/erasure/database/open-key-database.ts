// Creates the key database that `--keys-store` names.
import { GlynError } from '../../../core/errors.ts'
import { parseConnectionUrl, toPostgresOptions } from '../../../store/postgres/connection-url.ts'
import type { KeyDatabase } from './key-database.ts'

/**
 * Accepts `postgres://user:password@host:5432/database`, with `?schema=name` for a schema other than `glyn`.
 * Throws INVALID_CONFIGURATION, whose message never includes the password.
 */
export async function openKeyDatabase(text: string): Promise<KeyDatabase> {
  const url = parseConnectionUrl(text)
  if (url === null)
    throw new GlynError(
      'INVALID_CONFIGURATION',
      '--keys-store is not a PostgreSQL URL; allowed: postgres://user:password@host:5432/database, or a module such as ./store.ts',
    )
  const { createPostgresKeyDatabase } = await import('./postgres-key-database.ts')
  return createPostgresKeyDatabase(toPostgresOptions(url))
}
