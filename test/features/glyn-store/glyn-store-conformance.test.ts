// The shared-store conformance kit on a `glynStore`, through a node on virtual time. The system test repeats it on SQLite.
import t from 'tap'
import { glynStore } from '../../../src/features/glyn-store/glyn-store.ts'
import { memoryStore } from '../../../src/features/glyn-store/inner-store.ts'
import { createMemorySharedStore } from '../../../src/store/memory/memory-shared-store.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { claimsOfGlynStore } from './glyn-store-claims.ts'

const binding = { scope: 'conformance', partitions: 4 }

for (const isShared of [true, false]) {
  t.test(`the claims hold through a node on a ${isShared ? 'shared' : 'local'} store`, async t => {
    for (const claim of claimsOfGlynStore({ isShared }))
      await onVirtualTime(t, async world => {
        const inner = isShared ? createMemorySharedStore() : memoryStore()
        const store = glynStore({ topic: 'test', scope: binding.scope }, inner)
        await world.start('a', { store, dataDirectory: null, partitions: binding.partitions })
        const open = () => store.open(binding).then(() => store)
        await t.resolves(claim.check({ open, unopened: async () => store }), claim.name)
      })
  })
}
