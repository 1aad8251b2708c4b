// The shared-store conformance kit on a `glynStore` with real SQLite files: one shared file, and a node's own.

import t from 'tap'
import type { NodeApi } from '../../../src/api/node-api.ts'
import { type GlynStore, glynStore } from '../../../src/features/glyn-store/glyn-store.ts'
import { sqliteStore } from '../../../src/features/glyn-store/inner-store.ts'
import { createNode } from '../../../src/node/create-node.ts'
import { sharedSqliteStore } from '../../../src/store/sqlite/shared/shared-sqlite-store.ts'
import { checkClaim } from '../../../src/testing/index.ts'
import { claimsOfGlynStore } from './glyn-store-claims.ts'

const timing = { tickMs: 20, electionTicks: 10, heartbeatTicks: 1 }

for (const isShared of [true, false]) {
  const kind = isShared ? 'a shared SQLite file' : 'SQLite of its own'
  const claims = claimsOfGlynStore({ isShared })
  t.test(`the claims about stores hold through a node over ${kind}`, async t => {
    const nodes = new Map<string, Promise<{ readonly store: GlynStore; readonly node: NodeApi }>>()
    t.teardown(async () => {
      for (const running of nodes.values()) await (await running).node.close()
    })
    const start = async (place: string) => {
      const path = t.testdir({ [place]: {} })
      const inner = isShared ? sharedSqliteStore({ path: `${path}/history.db` }) : sqliteStore({ path })
      const store = glynStore({ topic: 'events', scope: 'conformance' }, inner)
      const own = isShared ? { dataDirectory: null } : {}
      return { store, node: await createNode({ store, timing, partitions: 4, ...own }) }
    }
    for (const claim of claims) {
      await checkClaim(claim, {
        async create(place) {
          const running = nodes.get(place) ?? start(place)
          nodes.set(place, running)
          return (await running).store
        },
        async remove(place) {
          const running = await nodes.get(place)
          nodes.delete(place)
          await running?.node.close()
        },
      }).then(
        () => t.pass(claim.name),
        (error: unknown) => t.fail(String(error)),
      )
    }
  })
}
