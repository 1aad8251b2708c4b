// Long histories are read in pages: no single read takes more than a page, and every event comes once.
import t, { type Test } from 'tap'
import type { AggregateBinding } from '../../../src/aggregates/aggregate-code.ts'
import { collectPages, type EventRange, readPage } from '../../../src/aggregates/remote-aggregates.ts'
import type { NodeApi } from '../../../src/api/node-api.ts'
import { createClientCalls, type ServedNode, serveClients } from '../../../src/client/client-calls.ts'
import type { EventFilter } from '../../../src/core/events/event-filter.ts'
import type { StoredEvent } from '../../../src/core/events/record.ts'
import { createCallCounts } from '../../../src/diagnosis/traffic/call-counts.ts'
import { type CommandsNeeds, createAggregateApi } from '../../../src/features/commands/aggregate-api.ts'
import { subscribeToFeed } from '../../../src/features/subscriptions/subscription.ts'
import { createRpc } from '../../../src/mesh/create-rpc.ts'
import { createMemoryNetwork } from '../../../src/mesh/memory/memory-mesh.ts'
import type { Feed } from '../../../src/pubsub/feed.ts'
import { realClock } from '../../mesh/real-clock.ts'
import { counter } from '../../support/counter.ts'

const eventAt = (sequence: number, dataBytes: number): StoredEvent => ({
  partition: 1,
  index: sequence,
  offset: 0,
  aggregateType: 'counter',
  aggregateId: 'c',
  sequence,
  type: 'Added',
  version: 1,
  data: JSON.stringify('x'.repeat(dataBytes)),
  metadata: '{}',
  commandId: `command-${sequence}`,
  timeMs: 0,
})

/** A history of `count` events, and what was read of it. */
function history(count: number, dataBytes = 10) {
  const limits: number[] = []
  const read = async ({ fromSequence, limit }: EventRange): Promise<readonly StoredEvent[]> => {
    limits.push(limit)
    const length = Math.max(0, Math.min(limit, count - fromSequence + 1))
    return Array.from({ length }, (_, place) => eventAt(fromSequence + place, dataBytes))
  }
  const collect = async (range: EventRange): Promise<number[]> =>
    (await collectPages(range, page => readPage(page, read))).map(({ sequence }) => sequence)
  return { limits, read, collect }
}

const from = (first: number, count: number): number[] => Array.from({ length: count }, (_, n) => first + n)

t.test('no read takes more than a page, however much is asked for', async t => {
  const { limits, collect } = history(5000)
  t.same(await collect({ fromSequence: 11, limit: 1_000_000 }), from(11, 4990))
  t.ok(Math.max(...limits) <= 1000)
  t.ok(limits.length <= 6)
})

t.test('the limit is kept, also at the edge of a page', async t => {
  for (const limit of [1, 999, 1000, 1001, 2000, 2001]) {
    const { collect } = history(5000)
    t.same((await collect({ fromSequence: 1, limit })).length, limit)
  }
  const exact = history(1000)
  t.same(await exact.collect({ fromSequence: 1, limit: 5000 }), from(1, 1000))
  t.same(await history(0).collect({ fromSequence: 1, limit: 10 }), [])
})

t.test('pages of large events end earlier, and nothing is left out', async t => {
  const { collect } = history(50, 100_000)
  t.same(await collect({ fromSequence: 1, limit: 1_000 }), from(1, 50))
})

t.test('a long history is read for as long as the call may take, also for an earlier state', async t => {
  let now = 0
  const { read } = history(5000)
  const api = createAggregateApi({
    router: { route: async ({ here }: { here(): Promise<unknown> }) => await here() },
    host: {
      async loadEvents(_partition: number, _aggregate: object, range: EventRange) {
        now += 100
        return await read(range)
      },
    },
    remote: {},
    members: { method() {} },
    partitionOf: () => 1,
    clock: { ...realClock, now: () => now },
    counts: createCallCounts(),
    aggregates: new Map([['counter', { definition: counter, hash: '' } as unknown as AggregateBinding]]),
  } as unknown as CommandsNeeds)
  const late = { code: 'TIMEOUT', message: /the events of counter\/c could not be read within 250 ms/ }
  await t.rejects(api.loadAggregate('counter', 'c', { at: 4500, timeoutMs: 250 }), late)
  t.equal(now, 300)
  await t.rejects(api.loadEvents('counter', 'c', { limit: 5000, timeoutMs: 250 }), late)
  t.match(await api.loadAggregate('counter', 'c', { at: 4500, timeoutMs: 1000 }), { sequence: 4500 })
})

/** A page as a client gets it, of a member that has these events of one command at 2:4. */
async function askForPage(t: Test, rows: readonly StoredEvent[], filter: EventFilter = {}) {
  const network = createMemoryNetwork({ clock: realClock })
  const rpcs = await Promise.all(
    ['member', 'client'].map(async peerId => {
      const mesh = network.createMesh({ peerId })
      await mesh.start()
      const rpc = createRpc({ mesh, clock: realClock })
      t.teardown(() => rpc.close())
      return { mesh, rpc }
    }),
  )
  const [member, client] = rpcs
  if (member === undefined || client === undefined) throw new Error('two')
  await client.mesh.connect('/memory/member', { signal: new AbortController().signal })
  const feed: Pick<Feed, 'heads' | 'onAdvance' | 'read'> = {
    heads: () => new Map([...heads]),
    onAdvance: () => () => {},
    read: async () => ({ events: rows, throughIndex: 4 }),
  }
  const heads = new Map([
    [1, 5],
    [2, 3],
  ])
  const node: Pick<NodeApi, 'subscribe'> = {
    subscribe(options) {
      const init = { ...options, partitions: [1, 2], clock: realClock, hasParts: () => true }
      const events = subscribeToFeed(feed as Feed, init)
      heads.set(2, 4)
      return events
    },
  }
  serveClients(member.rpc, realClock).attach(node as ServedNode)
  const call = { from: 'now', until: null, filter, waitMs: 1000 }
  return await createClientCalls(client.rpc).events('member', call, { timeoutMs: 10_000 })
}

const eventOf = (offset: number): StoredEvent => ({
  ...eventAt(offset + 1, 0),
  partition: 2,
  index: 4,
  offset,
  data: '1',
})

t.test('a client that follows from now goes on from there when a page ends within a command', async t => {
  const page = await askForPage(
    t,
    Array.from({ length: 700 }, (_, offset) => eventOf(offset)),
  )
  t.match(page, { from: '1:5,2:3', events: { length: 500 }, next: '1:5,2:3+2:4:500' })
})

t.test('a page never ends between the parts of an event, where earlier clients cannot go on', async t => {
  const rows = Array.from({ length: 700 }, (_, offset) =>
    ['Paid', 'Shipped'].map((type, at) => ({ ...eventOf(offset), type, part: at + 1 })),
  ).flat()
  const paid = await askForPage(t, rows, { eventTypes: ['Paid'] })
  t.match(paid, { events: { length: 500 }, next: '1:5,2:3+2:4:500' })
  const all = await askForPage(t, rows.slice(1))
  t.match(all, { events: { length: 501 }, next: '1:5,2:3+2:4:251' })
})
