// Connects a starting node to its cluster's key database, and loads it. Each side records the other, so a wrong URL is
// refused before anything is written.
import { GlynError } from '../../../core/errors.ts'
import type { Log } from '../../../core/log.ts'
import type { KeyStore } from '../../../store/key-store.ts'
import { type ExternalKeys, keysStoreMissing } from './database-exchange.ts'
import { type KeyDatabase, type KeyDatabaseOwner, ownedByOther } from './key-database.ts'
import { createKeySync } from './key-sync.ts'

export interface OpenKeysInit {
  /** Undefined without `--keys-store`. */
  readonly database: KeyDatabase | undefined
  readonly clusterId: string
  /** The id of the key database that the cluster has recorded, or null. */
  readonly recordedId: string | null
  /** Records the id unless the cluster has one, and returns the recorded id. */
  readonly recordId: (id: string) => Promise<string>
  readonly createId: () => string
  /** It must be empty or belong to this cluster, because its keys are written to the database. */
  readonly store: KeyStore
  readonly log: Log
}

/** Throws INVALID_CONFIGURATION, CLUSTER_MISMATCH and the errors of the database. */
export async function openExternalKeys(init: OpenKeysInit): Promise<ExternalKeys> {
  const { database, clusterId, recordedId, store, log } = init
  if (database === undefined) {
    if (recordedId !== null) throw keysStoreMissing("this node cannot read the cluster's encrypted events")
    if (!store.isEmpty()) throw keysStoreMissing('the keys in the data directory would not be durable')
    return { sync: null }
  }
  const check = (owner: KeyDatabaseOwner | undefined, wantedId: string | null): void => {
    if (owner !== undefined && owner.clusterId !== clusterId)
      throw ownedByOther(database.location, owner.clusterId, clusterId)
    if (wantedId === null || owner?.id === wantedId) return
    throw new GlynError(
      'CLUSTER_MISMATCH',
      `key store ${database.location}: it ${owner === undefined ? 'is empty' : 'has other keys'}, and cluster ${clusterId} keeps its keys in another one. Give every node the same --keys-store. If that database is lost, see docs/runbooks/database.md`,
    )
  }
  const found = await database.owner()
  check(found, recordedId)
  const owner = found ?? (await database.create({ id: init.createId(), clusterId }))
  check(owner, null)
  if (recordedId === null) check(owner, await init.recordId(owner.id))
  const sync = createKeySync({ database, clusterId, store, log })
  await sync.catchUp(known => store.join(known))
  return { sync }
}

/** Throws INVALID_CONFIGURATION if an aggregate needs keys. Call it for a node with a log store and no key database. */
export function checkNoSubjects(
  definitions: Iterable<{ readonly type: string; readonly subject?: unknown }>,
): void {
  for (const { type, subject } of definitions)
    if (subject !== undefined) throw keysStoreMissing(`the aggregate ${type} has a subject and cannot run`)
}
