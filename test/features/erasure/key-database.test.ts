// The memory adapter of the key database, and the URL of `--keys-store`.
import t from 'tap'
import {
  createMemoryKeyDatabase,
  createMemoryKeyTables,
  type MemoryKeyTables,
  openKeyDatabase,
} from '../../../src/features/erasure/index.ts'
import { testKeyDatabase } from './key-database-conformance.ts'

t.test('the memory adapter conforms', async t => {
  const databases = new Map<string, MemoryKeyTables>()
  await testKeyDatabase(t, async name => {
    const tables = databases.get(name) ?? createMemoryKeyTables()
    databases.set(name, tables)
    return createMemoryKeyDatabase(tables)
  })
})

t.test('the memory adapter refuses calls once it is closed', async t => {
  const database = createMemoryKeyDatabase(createMemoryKeyTables())
  await database.close()
  await database.close()
  await t.rejects(database.owner(), { code: 'SHUTTING_DOWN' })
})

t.test('the URL names a schema, and its password is never shown', async t => {
  const database = await openKeyDatabase('postgres://app:hunter2@127.0.0.1:1/shop?mode=log&schema=keys')
  t.equal(database.location, 'postgres://127.0.0.1:1/shop?schema=keys')
  await database.close()
  await t.rejects(openKeyDatabase('s3://hunter2'), {
    code: 'INVALID_CONFIGURATION',
    message:
      /^--keys-store is not a PostgreSQL URL; allowed: postgres:\/\/user:password@host:5432\/database, or a module/,
  })
})
