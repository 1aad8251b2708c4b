// A replaced primary can still answer reads, with entries that its standby never got.
import t from 'tap'
import { createMemoryLogStore, createMemoryLogTables } from '../../src/log-engine/memory/memory-log-store.ts'
import { readPages } from '../../src/log-engine/read-pages.ts'
import { first, settings, takeOver } from './log-store-conformance.ts'

async function serverWith(ids: readonly string[]) {
  const store = createMemoryLogStore(createMemoryLogTables())
  await store.form(settings, first)
  const append = (await takeOver(store, 1)).next(chain => ids.map(id => chain.command(id)))
  await store.commit('a', [append])
  return { store, entries: append.entries }
}

t.test('its entries are refused although they continue the cache', async t => {
  const replaced = await serverWith(['lost'])
  const promoted = await serverWith(['a', 'b', 'c'])
  const request = { partition: 1, after: first, confirmed: promoted.entries[2] }
  t.same(await readPages(replaced.store, [request]), [null])
  t.match(await readPages(promoted.store, [request]), [{ length: 3 }])
})
