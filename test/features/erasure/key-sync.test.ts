// Follows a key database with more keys than one page holds.
import t from 'tap'
import { createKeySync } from '../../../src/features/erasure/database/key-sync.ts'
import { createMemoryKeyDatabase, createMemoryKeyTables } from '../../../src/features/erasure/index.ts'
import type { KnownKeys } from '../../../src/store/key-store.ts'
import { createMemoryKeyStore } from '../../../src/store/memory/memory-key-store.ts'
import { keyOf } from './key-database-conformance.ts'

t.test('concurrent writes share a transaction, and another node loads all pages', async t => {
  const database = createMemoryKeyDatabase(createMemoryKeyTables())
  await database.create({ id: 'store', clusterId: 'ours' })
  const joins = t.capture(database, 'join', database.join)
  const [writer, reader] = [createMemoryKeyStore(), createMemoryKeyStore()].map(store => ({
    store,
    merge: (known: KnownKeys) => store.join(known),
    sync: createKeySync({ database, clusterId: 'ours', store, log: console }),
  }))
  const keys = Array.from({ length: 2100 }, (_, at) => keyOf(`person-${at}`))
  await Promise.all(keys.map(key => writer.sync.write({ keys: [key], forgotten: [] }, writer.merge)))
  t.equal(joins().length, 1)
  await reader.sync.catchUp(reader.merge)
  t.same(reader.store.fingerprints(), writer.store.fingerprints())
  t.equal(joins().length, 0, 'nothing is written back')
})
