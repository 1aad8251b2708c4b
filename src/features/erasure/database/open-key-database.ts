// Creates the key database that `--keys-store` names.
import { GlynError } from '../../../core/errors.ts'
import type { KeyDatabase } from './key-database.ts'

/**
 * Accepts `postgres://user:password@host:5432/database`, with `?schema=name` for a schema other than `glyn`. It ignores
 * `mode`, so the URL of `--store` fits too. Throws INVALID_CONFIGURATION, whose message never includes the password.
 */
export async function openKeyDatabase(url: string): Promise<KeyDatabase> {
  if (typeof url !== 'string' || !/^postgres(ql)?:\/\//.test(url))
    throw new GlynError(
      'INVALID_CONFIGURATION',
      '--keys-store is not a PostgreSQL URL; allowed: postgres://user:password@host:5432/database',
    )
  const [address = '', ...query] = url.split('?')
  const pairs = query.length === 0 ? [] : query.join('?').split('&')
  const schema = pairs.find(pair => pair.startsWith('schema='))?.slice('schema='.length)
  const others = pairs.filter(pair => !/^(schema|mode)=/.test(pair))
  const connectionString = others.length === 0 ? address : `${address}?${others.join('&')}`
  const { createPostgresKeyDatabase } = await import('./postgres-key-database.ts')
  return createPostgresKeyDatabase({ connectionString, ...(schema === undefined ? {} : { schema }) })
}
