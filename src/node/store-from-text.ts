// Creates the database that `--store` names: a PostgreSQL URL, or a module that exports a `Store`.
import type { LogStoreChoice } from '../log-engine/log-choice.ts'
import { postgresLog } from '../log-engine/postgres/postgres-log.ts'
import { createRowLogStore } from '../log-engine/rows/row-log-store.ts'
import { rowsOf } from '../log-engine/rows/rows.ts'
import { openStore, parseStoreUrl } from '../platform/open-store.ts'
import type { Store } from '../store/row-store.ts'

/** Returns the option `store` of a node. Throws INVALID_CONFIGURATION, whose message never includes the password. */
export async function storeFromText(text: string, cwd: string): Promise<LogStoreChoice | Store> {
  const named = await openStore(text, cwd)
  return typeof named === 'string' ? postgresLog(parseStoreUrl(named)) : named
}

/** Like `storeFromText`, for a caller that opens the log once. Closing the log closes the store. */
export async function logFromText(text: string, cwd: string): Promise<LogStoreChoice> {
  const store = await storeFromText(text, cwd)
  if (!('write' in store)) return store
  return { kind: 'log', open: async ({ clock }) => createRowLogStore(rowsOf(store, clock)) }
}
