import t, { type Test } from 'tap'
import type { GlynNode } from '../../src/api/glyn-node.ts'
import type { Accepted } from '../../src/core/aggregate/outcome.ts'
import { decodeTopicMessage } from '../../src/pubsub/topic-message.ts'
import { genesisHash } from '../../src/raft/entry.ts'
import { type AnyQuery, defineQuery } from '../../src/readers/query/define-query.ts'
import { hashEntry } from '../../src/store/hash-entry.ts'
import { createMemoryStore } from '../../src/store/memory/memory-store.ts'
import { decodeRecord, encodeRecord } from '../../src/store/record-codec.ts'
import { add, idIn, leaderOf, nextLeader, required, startCluster, startMember } from '../support/steering.ts'
import { onVirtualTime } from '../support/virtual-cluster.ts'

const partitions = 2
const partition = 1
const id = idIn(partition, partitions)

/** Returns the command ids in the order in which a subscriber of this node receives their events. */
function follow(t: Test, node: GlynNode): readonly string[] {
  const seen: string[] = []
  const reading = async (): Promise<void> => {
    for await (const event of node.subscribe({ from: 'start' })) seen.push(event.commandId)
  }
  reading().catch(t.threw.bind(t))
  return seen
}

t.test('defect 1, publishing before the commit: only committed events are published', t =>
  onVirtualTime(t, async world => {
    const nodes = await startCluster(world, 3, { partitions })
    const { network } = world
    const published: string[] = []
    const spy = network.createMesh({ peerId: 'spy' })
    spy.subscribe('test', {
      validate: () => 'accept',
      handle(_, data) {
        for (const { entries } of decodeTopicMessage(data).groups) {
          for (const { kind, payload } of entries)
            if (kind === 'command') published.push(decodeRecord(payload).commandId)
        }
      },
    })
    await spy.start()
    for (const { peerId } of nodes)
      await spy.connect(`/memory/${peerId}`, { signal: new AbortController().signal })

    const old = required(leaderOf(world, partition))
    const other = required(nodes.find(node => node !== old))
    const followers = nodes.map(node => follow(t, node))
    await other.execute('counter', id, add(1), { commandId: 'before' })
    // The leader decides and stores, but its entries reach nobody; what it publishes would reach everybody.
    network.setFate(({ from, kind }) => (from === old.peerId && kind === 'frame' ? 'lost' : 1))
    const phantom = old.parts.host.execute(partition, {
      aggregate: { type: 'counter', id },
      command: add(1000),
      commandId: 'phantom',
      metadata: {},
    })
    await t.rejects(phantom, { code: 'OUTCOME_UNKNOWN' })
    // Heard again before that, it might be elected once more, and commit what it holds.
    await nextLeader(world, partition, old)
    network.setFate(() => 1)
    await other.execute('counter', id, add(1), { commandId: 'after' })
    await world.until(() => followers.every(seen => seen.includes('after')), 'all have seen what came after')
    await world.until(() => published.includes('after'), 'it was published')
    for (const seen of followers) t.same(seen, ['before', 'after'])
    t.notOk(published.includes('phantom'))
    t.same((await old.loadAggregate('counter', id)).state, { total: 2 })
  }),
)

const count = defineQuery({
  name: 'count',
  init: db => void db.exec('create table if not exists seen (id text not null)'),
  handle(_id, events, { db }) {
    for (const event of events) db.prepare('insert into seen values (?)').run(event.id)
  },
  answer: {
    count: db =>
      db
        .prepare<[], { ids: number; times: number }>(
          'select count(distinct id) as ids, count(*) as times from seen',
        )
        .get(),
  },
})

t.test('defect 2, a query that is down misses events: a query resumes from its checkpoint', t =>
  onVirtualTime(t, async world => {
    // With a path, the read model is a file that outlives the node.
    const path = t.testdir()
    const start = async (queries: readonly AnyQuery[]): Promise<GlynNode> => {
      await world.stop('a')
      return await startMember(world, 'a', { partitions, queries }, {}, ports => ({
        openDirectory: async request => ({ ...(await ports.openDirectory(request)), path }),
      }))
    }
    const first = await start([count])
    for (let n = 0; n < 5; n += 1) await first.execute('counter', `c${n}`, add(1))
    await world.until(async () => (await first.query(count, 'count', {}))?.ids === 5, 'five events are seen')
    const without = await start([])
    for (let n = 0; n < 7; n += 1) await without.execute('counter', `c${n}`, add(1))
    const second = await start([count])
    await world.until(
      async () => (await second.query(count, 'count', {}))?.ids === 12,
      'twelve events are seen',
    )
    t.same(await second.query(count, 'count', {}), { ids: 12, times: 12 }, 'each event is handled once')
    await world.stop('a')
  }),
)

t.test('defect 3, an unused registry: any node takes a command, and another node takes over', t =>
  onVirtualTime(t, async world => {
    const nodes = await startCluster(world, 5, { partitions, replicas: 3 })
    const leader = required(leaderOf(world, partition))
    // Holds no replica of this partition.
    const stranger = required(nodes.find(node => !node.parts.isLocal(partition)))
    t.not(stranger.parts.engine.status(partition)?.role, 'leader')
    t.match(await stranger.execute('counter', id, add(1)), { type: 'accepted', sequence: 1 })
    t.match(await leader.loadAggregate('counter', id), { state: { total: 1 } })
    world.kill(leader.peerId)
    t.match(await stranger.execute('counter', id, add(1)), { type: 'accepted', sequence: 2 })
    // Who took the command may hand over to whoever is preferred now.
    t.not((await nextLeader(world, partition, leader)).peerId, leader.peerId)
  }),
)

t.test('defect 4, subscribers in the wrong group: every subscriber on every node receives all events', t =>
  onVirtualTime(t, async world => {
    const nodes = await startCluster(world, 3, { partitions })
    const followers = [...nodes, ...nodes].map(node => follow(t, node))
    const commandIds = Array.from({ length: 20 }, (_, n) => `command-${n}`)
    for (const [n, commandId] of commandIds.entries()) {
      await required(nodes[n % 3]).execute('counter', `c${n % 7}`, add(1), { commandId })
    }
    for (const seen of followers) {
      await world.until(() => seen.length >= commandIds.length, 'a subscriber has seen all')
      t.same([...seen].sort(), [...commandIds].sort())
    }
  }),
)

t.test(
  'defect 5, a memory store without version checks: sequences are unique, and a command may have no events',
  t =>
    onVirtualTime(t, async world => {
      const nodes = await startCluster(world, 1, { partitions })
      const node = required(nodes[0])
      const outcomes = (await Promise.all(
        Array.from({ length: 50 }, () => node.execute('counter', id, add(1))),
      )) as Accepted[]
      t.same(
        outcomes.map(({ sequence }) => sequence).sort((a, b) => a - b),
        Array.from({ length: 50 }, (_, n) => n + 1),
        'writers at the same time never take the same sequence',
      )
      const look = { type: 'Look', data: { by: 0 } }
      t.match(await node.execute('counter', id, look), { type: 'accepted', events: [], sequence: 50 })
      t.match(await node.execute('counter', 'never-seen', look), {
        type: 'accepted',
        events: [],
        sequence: 0,
      })
      t.match(await node.execute('counter', id, add(1)), { type: 'accepted', sequence: 51 })

      const store = createMemoryStore()
      const write = (index: number, firstSequence: number, previous: Uint8Array) => {
        const payload = encodeRecord({
          aggregate: { type: 'counter', id },
          commandId: `c-${index}`,
          firstSequence,
          timeMs: 0,
          metadata: '{}',
          events: [{ type: 'Added', version: 1, data: '{"by":1}' }],
        })
        const unhashed = { index, term: 1, kind: 'command' as const, payload }
        const entry = { ...unhashed, hash: hashEntry(previous, unhashed) }
        const hardState = { term: 1, vote: null, commit: 0 }
        return {
          entry,
          done: store.write({
            partitions: [{ partition, hardState, truncateFrom: null, entries: [entry] }],
            snapshots: [],
            settings: {},
          }),
        }
      }
      const first = write(1, 1, genesisHash)
      await first.done
      await t.rejects(
        write(2, 1, first.entry.hash).done,
        /sequence 1 of counter\/.* exists/,
        'a sequence that exists is refused',
      )
    }),
)
