// The conformance suite of LogStore on the memory adapter.
import t from 'tap'
import { createMemoryLogStore, createMemoryLogTables } from '../../src/log-engine/memory/memory-log-store.ts'
import { checkLogStore } from './log-store-conformance.ts'

t.test('the memory adapter', t =>
  checkLogStore(t, () => {
    const tables = createMemoryLogTables()
    return () => createMemoryLogStore(tables)
  }),
)

t.test('a closed connection can neither read nor change the tables', async t => {
  const store = createMemoryLogStore(createMemoryLogTables())
  await t.rejects(store.confirm(), { code: 'CLUSTER_MISMATCH' })
  await store.close()
  for (const name of ['cluster', 'form', 'deleteNodes', 'read', 'note', 'removeEntries', 'confirmServer'])
    await t.rejects(store[name]([], []), { code: 'UNAVAILABLE' }, name)
})
