// Named consumers while a leader is still starting.
import t from 'tap'
import { createMemberCalls, type MemberCallsInit } from '../../../src/cluster/member-calls.ts'
import { silentLog } from '../../../src/core/log.ts'
import { type ConsumersNeeds, startConsumers } from '../../../src/features/consumers/index.ts'
import { createRpc } from '../../../src/mesh/create-rpc.ts'
import { createMemoryNetwork } from '../../../src/mesh/memory/memory-mesh.ts'
import type { Route } from '../../../src/registry/router.ts'
import { realClock } from '../../mesh/real-clock.ts'

t.test('where a starting node leads, a lease has ended, and errors say what to do', async t => {
  const network = createMemoryNetwork({ clock: realClock })
  const rpcs = ['new', 'old'].map(async peerId => {
    const mesh = network.createMesh({ peerId })
    await mesh.start()
    const rpc = createRpc({ mesh, clock: realClock })
    t.teardown(async () => {
      rpc.close()
      await mesh.stop()
    })
    return { mesh, rpc }
  })
  const [here, other] = await Promise.all(rpcs)
  if (here === undefined || other === undefined) throw new Error('there are two')
  await here.mesh.connect(other.mesh.addresses()[0] ?? '', { signal: AbortSignal.timeout(60_000) })
  const consumer = {
    name: 'mail',
    generation: 1,
    from: 'start',
    start: '',
    filter: {},
    maxAttempts: 3,
    created: '',
  }
  // The answer is waited for, however short the deadline of the call is.
  const request: typeof here.rpc.request = (peerId, method, body) =>
    here.rpc.request(peerId, method, body, { timeoutMs: 60_000 })
  const context = {
    self: 'new',
    rpc: { ...here.rpc, request },
    clock: realClock,
    log: silentLog,
    partitions: 1,
    closed: new AbortController().signal,
    commands: { loadAggregate: async () => ({ state: { generation: 1, byName: { mail: consumer } } }) },
    table: { onChange() {}, leaderOf: () => ({ leader: 'old' }) },
    router: { route: ({ there }: Route<unknown>) => there('old', { timeoutMs: 1000, isRetry: false }) },
    state: () => ({ nodes: new Map([['old', { peerId: 'old', state: 'active' }]]) }),
    memberContacts: { isThere: () => true },
    dataPartitions: () => [1],
  } as unknown as ConsumersNeeds & MemberCallsInit
  const { consumers } = startConsumers({ ...context, members: createMemberCalls(context) }).api
  await t.rejects(consumers.ack('mail', '1.1.1.1'), { code: 'LEASE_ENDED' })
  await t.rejects(consumers.parked('mail', { timeoutMs: 50 }), {
    code: 'UNAVAILABLE',
    message: /partition 1: old is still starting: try again/,
  })
})
