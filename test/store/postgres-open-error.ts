// Captures the errors of the PostgreSQL store.
import type { GlynError } from '../../src/core/errors.ts'
import { silentLog } from '../../src/core/log.ts'
import { postgresLog } from '../../src/log-engine/postgres/postgres-log.ts'
import type { PostgresOptions } from '../../src/store/postgres/postgres-options.ts'
import { first, settings } from '../log-engine/log-store-conformance.ts'

export const password = 'geheim-4711'

export async function errorOf(action: () => unknown): Promise<GlynError> {
  try {
    await action()
  } catch (error) {
    return error as GlynError
  }
  throw new Error('nothing went wrong')
}

export async function openError(options: PostgresOptions): Promise<GlynError> {
  return errorOf(async () => {
    const store = await postgresLog({ connectTimeoutMs: 2000, ...options }).open({ log: silentLog })
    try {
      await store.form(settings, first)
    } finally {
      await store.close()
    }
  })
}
