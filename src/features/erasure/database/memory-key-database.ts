// A key database in memory, for nodes on virtual time and as the reference model for the PostgreSQL adapter.

import { GlynError } from '../../../core/errors.ts'
import { type SubjectKey, subjectsToForget } from '../../../store/key-store.ts'
import { closableKeyDatabase } from './closable-key-database.ts'
import { type KeyDatabase, type KeyDatabaseOwner, ownedByOther } from './key-database.ts'

/** Plain data, so `structuredClone` makes a backup. */
export interface MemoryKeyTables {
  owner: KeyDatabaseOwner | undefined
  keys: Map<string, { readonly key: SubjectKey; readonly revision: number }>
  /** The revision of each subject's erasure. */
  forgotten: Map<string, number>
  revision: number
  polls: number
  /** Change it to simulate a restart, a failover or a restore. */
  epoch: string
}

export const createMemoryKeyTables = (): MemoryKeyTables => ({
  owner: undefined,
  keys: new Map(),
  forgotten: new Map(),
  revision: 0,
  polls: 0,
  epoch: 'first',
})

/** All databases on the same tables share their content. */
export function createMemoryKeyDatabase(
  tables: MemoryKeyTables = createMemoryKeyTables(),
  location = 'memory',
): KeyDatabase {
  function requireOwner(clusterId?: string): KeyDatabaseOwner {
    const { owner } = tables
    if (owner === undefined)
      throw new GlynError('EVENT_STORE_ERROR', `key store ${location}: its tables are missing`)
    if (clusterId !== undefined && owner.clusterId !== clusterId)
      throw ownedByOther(location, owner.clusterId, clusterId)
    return owner
  }

  function nextRevision(): number {
    tables.revision += 1
    return tables.revision
  }

  function forget(subject: string): void {
    if (tables.forgotten.has(subject)) return
    tables.forgotten.set(subject, nextRevision())
    for (const [id, { key, revision }] of tables.keys)
      if (key.subject === subject) tables.keys.set(id, { key: { ...key, key: null }, revision })
  }

  function put(key: SubjectKey): void {
    const stored = tables.keys.get(key.id)?.key
    const isDeclaredLost = key.key === null && stored?.key != null
    if (stored !== undefined && !isDeclaredLost) return
    const bytes = tables.forgotten.has(key.subject) ? null : (key.key?.slice() ?? null)
    tables.keys.set(key.id, { key: { ...key, key: bytes }, revision: nextRevision() })
  }

  const database: KeyDatabase = {
    location,
    owner: async () => tables.owner,
    async create(owner) {
      tables.owner ??= owner
      return tables.owner
    },
    async transfer(clusterId) {
      tables.owner = { ...requireOwner(), clusterId }
    },
    async join(clusterId, known) {
      requireOwner(clusterId)
      const before = tables.revision
      for (const subject of subjectsToForget(known)) forget(subject)
      for (const key of known.keys) put(key)
      const subjects = new Set([...known.forgotten, ...known.keys.map(({ subject }) => subject)])
      return {
        forgotten: [...subjects].filter(subject => tables.forgotten.has(subject)),
        added: tables.revision - before,
      }
    },
    async changes(clusterId, { after, limit }) {
      requireOwner(clusterId)
      tables.polls += 1
      const isNew = ({ revision }: { readonly revision: number }): boolean => revision > after
      const erasures = [...tables.forgotten].map(([subject, revision]) => ({ subject, revision }))
      const page = [...tables.keys.values(), ...erasures]
        .filter(isNew)
        .sort((one, other) => one.revision - other.revision)
        .slice(0, limit)
      return {
        keys: page.flatMap(row => ('key' in row ? [{ ...row.key, key: row.key.key?.slice() ?? null }] : [])),
        forgotten: page.flatMap(row => ('subject' in row ? [row.subject] : [])),
        revision: page.at(-1)?.revision ?? after,
        hasMore: page.length === limit,
        epoch: tables.epoch,
      }
    },
    polls: async () => tables.polls,
    async close() {},
  }
  return closableKeyDatabase(database)
}
