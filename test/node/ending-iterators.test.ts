// Every way of ending an iterator of a node or a mesh client releases its resources at once, on virtual time.
import { getEventListeners } from 'node:events'
import t from 'tap'
import { createClientCalls, serveClients } from '../../src/client/client-calls.ts'
import { createMeshWatch } from '../../src/client/mesh-watch.ts'
import { createPeerCalls } from '../../src/client/peer-calls.ts'
import { createRpc } from '../../src/mesh/create-rpc.ts'
import { add, totalOf, totals } from '../features/live-queries/totals.ts'
import { counter } from '../support/counter.ts'
import { endings } from '../support/endings.ts'
import { onVirtualTime, type World } from '../support/virtual-cluster.ts'

async function startNode(world: World) {
  let runs = 0
  const counted = (db, parameters) => {
    runs += 1
    return totalOf(db, parameters)
  }
  const node = await world.start('a', {
    aggregates: [counter],
    queries: [totals({ counted })],
    partitions: 1,
  })
  await add(node, 'c-1')
  async function isWatched(): Promise<boolean> {
    const before = runs
    await add(node, 'c-2')
    await world.advance(500)
    return runs > before
  }
  return { node, isWatched }
}

t.test('a watch or subscription of a node ends while it waits for an item', t =>
  onVirtualTime(t, async world => {
    const { node, isWatched } = await startNode(world)
    const streams = {
      watch: signal => node.watch('totals', 'counted', { id: 'c-1' }, { signal }),
      watchJson: signal => node.watchJson('totals', 'counted', { id: 'c-1' }, { signal }),
      subscribe: signal =>
        node.subscribe({
          from: 'start',
          filter: { aggregateTypes: ['counter'], aggregateId: 'c-1' },
          signal,
        }),
    }
    for (const [name, open] of Object.entries(streams)) {
      for (const [way, end] of Object.entries(endings)) {
        const stop = new AbortController()
        const iterator = open(stop.signal)[Symbol.asyncIterator]()
        await iterator.next()
        const waiting = iterator.next()
        await world.advance(1000)
        const startedMs = world.clock.now()
        await end(iterator, stop)
        t.match(await waiting, { done: true }, `${name}: ${way}`)
        t.equal(world.clock.now(), startedMs)
        t.same(getEventListeners(stop.signal, 'abort'), [])
        t.notOk(await isWatched())
      }
    }
  }),
)

t.test('a watch ends while it waits for its first answer', t =>
  onVirtualTime(t, async world => {
    const { node, isWatched } = await startNode(world)
    for (const [way, end] of Object.entries(endings)) {
      const stop = new AbortController()
      const iterator = node.watch('totals', 'counted', { id: 'c-1' }, { after: '1:999', signal: stop.signal })
      const waiting = iterator.next()
      t.ok(await isWatched())
      await end(iterator, stop)
      t.match(await waiting, { done: true }, way)
      t.notOk(await isWatched())
    }
  }),
)

t.test('an ended export or backup stops blocking deletions, even if its reader never returns', t =>
  onVirtualTime(t, async world => {
    const { node } = await startNode(world)
    const streams = {
      export: signal => node.subscribe({ from: 'start', until: 'now', signal }),
      backup: signal => node.backup({ signal }),
    }
    for (const [name, open] of Object.entries(streams)) {
      for (const [way, end] of Object.entries(endings)) {
        const id = `${name}-${way}`
        await add(node, id)
        const stop = new AbortController()
        const iterator = open(stop.signal)[Symbol.asyncIterator]()
        await iterator.next()
        const tryToDelete = () => node.deleteAggregate('counter', id, { timeoutMs: 2000 })
        t.match(await tryToDelete(), { isDeleted: false })
        await end(iterator, stop)
        t.match(await tryToDelete(), { isDeleted: true }, id)
      }
    }
  }),
)

t.test('a member drops the watch or subscription of a mesh client that ends it or disconnects', t =>
  onVirtualTime(t, async world => {
    const { clock } = world
    const { node } = await startNode(world)
    const [member, client] = await Promise.all(
      ['member', 'client'].map(async peerId => {
        const mesh = world.network.createMesh({ peerId, scope: 'other' })
        await mesh.start()
        return { mesh, rpc: createRpc({ mesh, clock }) }
      }),
    )
    let served: AbortSignal | undefined
    const clients = serveClients(member.rpc, clock)
    member.mesh.onPeerChange(clients.onPeerChange)
    clients.attach({
      ...node,
      watchJson(...input) {
        served = input[3].signal
        return node.watchJson(...input)
      },
      subscribe(options) {
        served = options.signal
        return node.subscribe(options)
      },
    })
    const closed = new AbortController()
    await client.mesh.connect('/memory/member', { signal: closed.signal })
    const init = { members: () => ['member'], reach: async () => {}, closed: closed.signal }
    const watch = createMeshWatch({ ...init, rpc: client.rpc, clock })
    const calls = createPeerCalls({ ...init, calls: createClientCalls(client.rpc), isClosed: () => false })
    const streams = {
      watch: signal => watch('totals', 'of', { id: 'c-1' }, { signal }),
      subscribe: signal => calls.subscribe({ from: 'start', signal }),
    }
    async function startWaiting(open, stop = new AbortController()) {
      const iterator = open(stop.signal)
      await iterator.next()
      const waiting = iterator.next()
      await world.advance(100)
      t.equal(served?.aborted, false)
      return { iterator, stop, waiting, onMember: served }
    }
    for (const [name, open] of Object.entries(streams)) {
      for (const [way, end] of Object.entries(endings)) {
        const { iterator, stop, waiting, onMember } = await startWaiting(open)
        await end(iterator, stop)
        t.match(await waiting, { done: true })
        await world.advance(100)
        t.ok(onMember?.aborted, `${name}: ${way}`)
      }
    }
    const running = [await startWaiting(streams.watch), await startWaiting(streams.subscribe)]
    const failures = running.map(({ waiting }) => t.rejects(waiting, { message: 'closed' }))
    client.rpc.close()
    closed.abort(new Error('closed'))
    await client.mesh.stop()
    await Promise.all(failures)
    await world.advance(100)
    t.ok(running.every(({ onMember }) => onMember?.aborted))
  }),
)
