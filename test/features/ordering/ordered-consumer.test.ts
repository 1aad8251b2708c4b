// A consumer with `order: 'cluster'` gives all events in the global order to one client at a time, across restarts, leases and parked events.

import t from 'tap'
import type { GlynNode } from '../../../src/api/glyn-node.ts'
import type { PulledEvents } from '../../../src/api/readers/consumers-api.ts'
import type { NodeOptions } from '../../../src/options/node-options.ts'
import { startMember } from '../../support/steering.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'

const start = (world: World, options: Partial<NodeOptions> = {}) =>
  startMember(world, 'a', { partitions: 4, ...options })

const add = (node: GlynNode, ids: readonly string[]): Promise<unknown> =>
  Promise.all(ids.map(id => node.execute('counter', id, { type: 'Add', data: { by: 1 } })))

const ids = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h', 'i', 'j']

/** As every reader of the order sees them. */
async function inOrder(node: GlynNode): Promise<readonly string[]> {
  const found: string[] = []
  const until = await node.heads()
  for await (const { id } of node.subscribe({ from: 'start', order: 'cluster', until })) found.push(id)
  return found
}

const idsOf = ({ events }: PulledEvents): readonly string[] => events.map(({ id }) => id)

t.test('the consumer gets all events in order, and resumes after a restart', t =>
  onVirtualTime(t, async world => {
    let node = await start(world)
    await add(node, ids)
    await node.consumers.create('ledger', { from: 'start', order: 'cluster' })
    t.match(await node.consumers.create('ledger', { from: 'start', order: 'cluster' }), { order: 'cluster' })
    await t.rejects(node.consumers.create('ledger', { from: 'start' }), {
      message: /order "cluster" and not null/,
    })
    for (let round = 0; round < 5; round += 1) await add(node, ids)

    const seen: string[] = []
    for (let round = 0; seen.length < 60; round += 1) {
      if (round === 3) {
        await world.stop('a')
        node = await start(world)
      }
      const pulled = await node.consumers.pull('ledger', { max: 7 })
      t.ok(pulled.lease, `round ${round}`)
      const found = idsOf(pulled)
      const other = await node.consumers.pull('ledger', { timeoutMs: 1 })
      t.equal(other.lease, null, 'nobody else gets anything meanwhile, of no partition')
      if (round % 2 === 0) {
        seen.push(...found)
        await node.consumers.ack('ledger', pulled.lease ?? '')
      } else {
        // It did the first ones, and gives the others back.
        seen.push(...found.slice(0, 2))
        const event = found[2]
        if (event === undefined) await node.consumers.ack('ledger', pulled.lease ?? '')
        else await node.consumers.nack('ledger', pulled.lease ?? '', { event })
      }
    }
    t.same(seen, await inOrder(node))
    await world.until(async () => (await node.consumers.list())[0]?.lag === 0, 'nothing is left')

    const [status] = await node.consumers.list()
    t.strictSame(status?.unknown, [])
    t.match(status?.token, /@[0-9a-z]+$/, 'its place names the order, so that it is refused after a restore')
    await add(node, ids)
    await node.consumers.create('next', { from: status?.token ?? '', order: 'cluster' })
    await world.until(async () => {
      const pulled = await node.consumers.pull('next')
      seen.push(...idsOf(pulled))
      if (pulled.lease !== null) await node.consumers.ack('next', pulled.lease)
      return seen.length === 70
    }, 'another one begins there')
    t.same(seen, await inOrder(node))
  }),
)

t.test(
  'an event that fails too often is parked with the later events of its aggregate, and can be retried',
  t =>
    onVirtualTime(t, async world => {
      const node = await start(world)
      await node.consumers.create('mail', { from: 'start', order: 'cluster', maxAttempts: 1 })
      await add(node, ids)
      await add(node, ids)
      const seen: string[] = []
      const work = async (count: number): Promise<void> =>
        await world.until(
          async () => {
            const { lease, events } = await node.consumers.pull('mail', { timeoutMs: 100 })
            if (lease === null) return seen.length >= count
            const bad = events.find(({ id }) => id === 'counter/e/1' && seen.length < 18)
            const done = bad === undefined ? events.length : events.indexOf(bad)
            seen.push(...events.slice(0, done).map(({ id }) => id))
            if (bad === undefined) await node.consumers.ack('mail', lease)
            else await node.consumers.nack('mail', lease, { event: bad.id, error: 'no' })
            return false
          },
          () => `${count} events; ${seen}`,
        )
      await work(18)
      const order = await inOrder(node)
      t.same(
        seen,
        order.filter(id => !id.startsWith('counter/e/')),
      )
      t.match(await node.consumers.parked('mail'), [{ event: 'counter/e/1', message: 'no' }])
      await node.consumers.retryParked('mail', { of: 'e' })
      await work(20)
      t.same(seen.slice(18), ['counter/e/1', 'counter/e/2'])

      await t.rejects(node.consumers.reset('mail', { filter: { eventTypes: ['Added'] }, backfill: true }), {
        message: /only without an order/,
      })
      await node.consumers.reset('mail', { from: 'start' })
      const behind = 'consumer mail has not handled all events of counter/a'
      t.match(await node.deleteAggregate('counter', 'a'), {
        isDeleted: false,
        waitsFor: [{ text: behind }],
      })
      seen.length = 0
      t.same(idsOf(await node.consumers.pull('mail')), order)
    }),
)

t.test('its checkpoints in other partitions do not block offloading old events of partition 1', t =>
  onVirtualTime(t, async world => {
    const node = await start(world, { partitions: 3 })
    const { parts } = node
    const id = [...ids, 'k', 'l'].find(id => parts.partitionOf({ type: 'counter', id }) === 1) ?? ''
    for (let count = 0; count < 20; count += 1) await add(node, [id])
    await node.consumers.create('all', { from: 'start', order: 'cluster' })
    let done = 0
    await world.until(async () => {
      const { lease, events } = await node.consumers.pull('all', { max: 50 })
      if (lease !== null) await node.consumers.ack('all', lease)
      done += events.length
      return done === 20
    }, 'the consumer has handled all events')
    t.ok((parts.reactions.lastReader(1)?.position ?? 0) > 20)
  }),
)

t.test(
  'after a restore, an old position is refused for a new consumer but accepted for the existing one',
  t =>
    onVirtualTime(t, async world => {
      const archive = 's3://archive'
      const node = await start(world, { archive })
      const { token: from = '' } = await node.consumers.create('first', { order: 'cluster' })
      await node.consumers.create('second', { from, order: 'cluster' })
      await world.stop('a')
      await world.restore('b', { archive })
      const restored = await startMember(world, 'b')
      await t.rejects(restored.consumers.create('third', { from, order: 'cluster' }), {
        message: /order that ended/,
      })
      t.match(await restored.consumers.create('second', { from, order: 'cluster' }), { from })
    }),
)
