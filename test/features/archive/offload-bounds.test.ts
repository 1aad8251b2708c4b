// A voter that keeps all events lets others leave theirs to the archive only while it is meant to stay one.

import t from 'tap'
import { emptyClusterState } from '../../../src/cluster/cluster-state.ts'
import { decodeJson, encodeJson } from '../../../src/core/json/json.ts'
import { createOffloadBounds } from '../../../src/features/archive/offload/offload-bounds.ts'
import type { RpcHandler } from '../../../src/mesh/rpc.ts'
import { membersOver, viewOver } from '../../support/reader-stubs.ts'

type Init = Parameters<typeof createOffloadBounds>[0]

/** What the voter `a` answers, which keeps all of its 9000 entries. */
async function keptBy(wanted: readonly string[]): Promise<number> {
  const state = {
    ...emptyClusterState,
    nodes: new Map([['b', { state: 'active' }]]),
    wanted: new Map([[1, { voters: wanted, learners: [] }]]),
  }
  const status = { role: 'follower', commitIndex: 9000, configuration: { voters: ['a/s', 'b/s', 'c/s'] } }
  let answer: RpcHandler = (_from, body) => body
  const rpc = {
    serve(_method: string, handler: RpcHandler) {
      answer = handler
    },
  }
  createOffloadBounds({
    members: membersOver('a', { rpc, state: () => state } as never),
    offloads: false,
    isArchiveEnough: false,
    readers: viewOver(),
    engine: { status: () => status },
    state: () => state,
    isLocal: () => true,
    store: { archivable: { lastArchived: () => undefined } },
  } as unknown as Init)
  return decodeJson<{ readonly keepsThrough: number }>(await answer('b', encodeJson({ partition: 1 })))
    .keepsThrough
}

t.equal(await keptBy(['a/s', 'b/s', 'c/s']), 9000)
t.equal(await keptBy(['d/s', 'b/s', 'c/s']), 0, 'its replica is on its way to another node')
