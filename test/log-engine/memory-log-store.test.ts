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
