// Turns the value of `--store` or `--keys-store` into the options of a PostgreSQL database, or into a module's `Store`.
import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { fullMessage, GlynError } from '../core/errors.ts'
import { installPluginResolution } from '../plugin/resolve-hook.ts'
import { checkIsStore } from '../store/check-is-store.ts'
import { parseConnectionUrl, toPostgresOptions } from '../store/postgres/connection-url.ts'
import type { PostgresOptions } from '../store/postgres/postgres-options.ts'
import type { Store } from '../store/row-store.ts'
import { realTimers, withHardDeadline } from '../time/waiting.ts'

/** A module may connect to its database before it exports the store. */
const importTimeoutMs = 60_000

/**
 * Accepts `postgres://user:password@host:5432/database`, with `?schema=name` for a schema other than `glyn`. Throws
 * INVALID_CONFIGURATION, whose message never includes the password.
 */
export function parseStoreUrl(text: string): PostgresOptions {
  const url = parseConnectionUrl(text)
  if (url === null)
    throw new GlynError(
      'INVALID_CONFIGURATION',
      'the store names no database; allowed: postgres://user:password@host:5432/database, or a module such as ./store.ts',
    )
  // The value is not shown, because it may belong to a password.
  if (url.pairs.some(pair => pair.startsWith('mode=') && pair !== 'mode=log'))
    throw new GlynError('INVALID_CONFIGURATION', 'the store URL has an unknown mode. Remove that parameter')
  return toPostgresOptions(url)
}

/** Returns the default export if the text names a module, and otherwise the text. Throws INVALID_CONFIGURATION. */
export async function openStore(text: string, cwd: string): Promise<Store | string> {
  if (text.includes('://') || !/\.[cm]?[jt]s$/.test(text)) return text
  const file = resolve(cwd, text)
  if (!existsSync(file))
    throw new GlynError('INVALID_CONFIGURATION', `the store module ${file} does not exist. Check the path`)
  installPluginResolution()
  try {
    const loaded = await withHardDeadline(
      realTimers,
      importTimeoutMs,
      () => import(pathToFileURL(file).href),
      {
        late: () => new GlynError('TIMEOUT', `its import did not finish within ${importTimeoutMs} ms`),
      },
    )
    return checkIsStore('its default export', loaded.default)
  } catch (cause) {
    throw new GlynError('INVALID_CONFIGURATION', `the store module ${file}: ${fullMessage(cause)}`, { cause })
  }
}
