// Nodes on one shared store. Raft elects the leaders, and the store orders the events.
import t from 'tap'
import { GlynError } from '../../../src/core/errors.ts'
import type { EventEnvelope } from '../../../src/core/events/event.ts'
import { defineHandler } from '../../../src/readers/handler/define-handler.ts'
import { send } from '../../../src/readers/process/actions.ts'
import { defineProcess } from '../../../src/readers/process/define-process.ts'
import {
  createMemorySharedStore,
  createSharedMemory,
  type SharedMemory,
} from '../../../src/store/memory/memory-shared-store.ts'
import type { SharedStore } from '../../../src/store/shared-store.ts'
import { counter } from '../../support/counter.ts'
import {
  add,
  leaderOf,
  type Member,
  membersOf,
  required,
  settle,
  startMember,
} from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const partitions = 4
const range = (count: number): number[] => Array.from({ length: count }, (_, n) => n + 1)

async function open(memory: SharedMemory): Promise<SharedStore> {
  const store = createMemorySharedStore({ memory })
  await store.open({ scope: 'default', partitions })
  return store
}

async function seen(node: Member, count: number): Promise<readonly EventEnvelope[]> {
  const events: EventEnvelope[] = []
  for await (const event of node.subscribe({ from: 'start' })) if (events.push(event) >= count) break
  return events
}

t.test(
  'any node accepts commands, every node sees each event once, and others take over from a dead leader',
  t =>
    onVirtualTime(t, async world => {
      const memory = createSharedMemory()
      const options = { partitions, replicas: 3 }
      for (const name of ['n0', 'n1', 'n2'])
        await startMember(world, name, { ...options, store: createMemorySharedStore({ memory }) })
      await settle(world)
      const ids = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h']
      await Promise.all(ids.flatMap(id => membersOf(world).map(node => node.execute(counter, id, add(1)))))
      for (const node of membersOf(world)) {
        const events = await seen(node, 24)
        t.equal(new Set(events.map(({ id }) => id)).size, 24)
        for (const partition of range(partitions)) {
          const indexes = events
            .filter(({ position }) => position.partition === partition)
            .map(({ position }) => position.index)
          t.same(indexes, range(indexes.length), 'in the order of the store, without gaps')
        }
      }
      const victim = required(leaderOf(world, 1))
      const first = required(membersOf(world).find(node => node !== victim))
      world.kill(victim.peerId)
      const outcomes = await Promise.all(
        ids.map(id => first.execute(counter, id, add(1), { commandId: `after-${id}` })),
      )
      t.ok(outcomes.every(outcome => outcome.type === 'accepted' && outcome.sequence === 4))
      const again = await Promise.all(
        ids.map(id => first.execute(counter, id, add(1), { commandId: `after-${id}` })),
      )
      t.ok(again.every(outcome => outcome.type === 'accepted' && outcome.replayed))
      for (const id of ids) t.same((await first.loadAggregate(counter, id)).state, { total: 4 })
      t.equal(memory.events, 32)
    }),
)

t.test('a node sees events that another writer appends to the store, and decides on them', t =>
  onVirtualTime(t, async world => {
    const memory = createSharedMemory()
    const options = { partitions, replicas: 1 }
    const node = await startMember(world, 'n0', { ...options, store: createMemorySharedStore({ memory }) })
    await node.execute(counter, 'a', add(1))
    const outside = await open(memory)
    const [row] = await outside.readStream({ type: 'counter', id: 'a' }, { fromSequence: 1, limit: 1 })
    await outside.append([
      {
        partition: row?.partition ?? 0,
        aggregate: { type: 'counter', id: 'a' },
        expectedSequence: 1,
        commandId: 'from-outside',
        timeMs: 1,
        metadata: '{}',
        events: [{ type: 'Added', version: 1, data: '{"by":41}' }],
      },
    ])
    t.match((await seen(node, 2)).at(-1), { commandId: 'from-outside' })
    t.same((await node.loadAggregate(counter, 'a')).state, { total: 42 })
    t.match(await node.execute(counter, 'a', { type: 'Add', data: { by: -42 } }), {
      type: 'accepted',
      sequence: 3,
    })
  }),
)

t.test('handlers and process managers resume from their checkpoints on the next leader', t =>
  onVirtualTime(t, async world => {
    const memory = createSharedMemory()
    const handled: string[] = []
    const handler = defineHandler({
      name: 'mail',
      startFrom: 'beginning',
      handle: event => void handled.push(event.id),
    })
    const process = defineProcess<{ count: number }>({
      name: 'mirror',
      startFrom: 'beginning',
      emptyState: { count: 0 },
      correlate: event => (event.aggregate.id.startsWith('m-') ? null : event.aggregate.id),
      react: (state, event) => ({
        state: { count: state.count + 1 },
        do: [send('counter', `m-${event.aggregate.id}`, add(1))],
      }),
    })
    const options = { partitions, replicas: 3 }
    const hosted = { handlers: [handler], processes: [process] }
    for (const name of ['n0', 'n1', 'n2'])
      await startMember(world, name, { ...options, store: createMemorySharedStore({ memory }), ...hosted })
    const [first, second] = membersOf(world) as [Member, Member, Member]
    for (const id of ['a', 'b', 'c', 'd']) for (const _ of range(3)) await first.execute(counter, id, add(1))
    const isMirrored = async (count: number): Promise<boolean> => {
      for (const id of ['a', 'b', 'c', 'd'])
        if ((await first.loadAggregate(counter, `m-${id}`)).sequence !== count) return false
      return true
    }
    await world.until(() => isMirrored(3), 'every event is mirrored once')
    // Until all three nodes vote, the loss of one node can cost the quorum.
    await settle(world)
    world.kill(second.peerId)
    for (const id of ['a', 'b', 'c', 'd']) await first.execute(counter, id, add(1))
    await world.until(() => isMirrored(4), 'the next leader resumes')
    await world.until(
      () => new Set(handled).size === 32,
      () => `${new Set(handled).size} of 32 handled`,
    )
    t.equal(memory.events > 32, true, 'their checkpoints are in the store')
  }),
)

t.test('a node waits for an unavailable store, and answers when the store is back', t =>
  onVirtualTime(t, async world => {
    const memory = createSharedMemory()
    const store = createMemorySharedStore({ memory })
    let isDown = false
    const guarded = Object.fromEntries(
      Object.entries(store).map(([name, method]) => [
        name,
        typeof method !== 'function'
          ? method
          : async (...given: unknown[]) => {
              if (isDown) throw new GlynError('UNAVAILABLE', 'store memory: connection refused')
              return await (method as (...all: unknown[]) => unknown)(...given)
            },
      ]),
    ) as unknown as SharedStore
    const options = { partitions, replicas: 1 }
    const node = await startMember(world, 'n0', { ...options, store: guarded })
    await node.execute(counter, 'a', add(1))
    isDown = true
    await t.rejects(node.execute(counter, 'a', add(1), { commandId: 'x', timeoutMs: 300 }), {
      code: 'UNAVAILABLE',
      message: /connection refused/,
    })
    const waiting = node.execute(counter, 'a', add(1), { commandId: 'x' })
    isDown = false
    t.match(await waiting, { type: 'accepted', sequence: 2 })
    t.equal(node.parts.failure(), undefined)
  }),
)
