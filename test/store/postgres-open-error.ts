// Captures the errors of the PostgreSQL store.
import type { GlynError } from '../../src/core/errors.ts'
import type { PostgresOptions } from '../../src/store/postgres/postgres-options.ts'
import { postgresStore } from '../../src/store/postgres/postgres-store.ts'
import { binding } from './shared-appends.ts'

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
    const store = postgresStore({ connectTimeoutMs: 2000, ...options })
    try {
      await store.open(binding)
    } finally {
      await store.close()
    }
  })
}
