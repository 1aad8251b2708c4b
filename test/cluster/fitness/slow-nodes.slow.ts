// A node whose disk or CPU is much slower than those of its peers is named, and gives up its leaderships.
import t from 'tap'
import { createSlowDisks } from '../../../src/cluster/fitness/slow-disks.ts'
import { silentLog } from '../../../src/core/log.ts'
import { partitionOf } from '../../../src/core/partitions/partition-of.ts'
import { createSyncCounter } from '../../../src/store/sync-times.ts'
import { repeat } from '../../../src/time/waiting.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'
import { note } from '../../sim/bandwidth-world.ts'
import { counter } from '../../support/counter.ts'
import { limitLink } from '../../support/limit-link.ts'
import { add, idIn, leaderOf, membersOf, settle, startMember } from '../../support/steering.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'

const partitions = [1, 2, 3]
const raft = { engine: 'raft' } as const

/** Starts a node that measures what the test sets: the duration of a sync, and the shares of running and waiting. */
async function start(world: World, name: string) {
  const machine = { syncMs: 2, running: 0.05, waiting: 0 }
  const { store } = world.diskOf(name)
  const { write } = store
  const syncs = createSyncCounter()
  store.syncs = () => syncs.times(0)
  store.write = batch => write(batch).finally(() => syncs.took(machine.syncMs))
  const thread = { atMs: 0, ranMs: 0, waitedMs: 0 }
  await startMember(
    world,
    name,
    { partitions: partitions.length, aggregates: [counter, note] },
    {},
    ({ clock }) => ({
      clock: {
        ...clock,
        threadTimes() {
          thread.ranMs += machine.running * (clock.now() - thread.atMs)
          thread.waitedMs += machine.waiting * (clock.now() - thread.atMs)
          thread.atMs = clock.now()
          return { ...thread }
        },
      },
    }),
  )
  return machine
}

/** Three nodes under a light load, each of which leads one partition. */
async function startThree(world: World) {
  const machines = { a: await start(world, 'a'), b: await start(world, 'b'), c: await start(world, 'c') }
  await settle(world)
  const [node] = membersOf(world)
  const stopLoad = repeat(world.clock, 200, async () => {
    await node.execute('counter', idIn(1, partitions.length), add(1))
  })
  await world.advance(5000)
  const terms = (): number[] => [0, ...partitions].map(id => node.parts.engine.leaderOf(id).term)
  return {
    ...machines,
    node,
    terms,
    stopLoad,
    leads: (name: string): boolean => [0, ...partitions].some(id => leaderOf(world, id)?.peerId === name),
    problems: async () =>
      (await node.status()).problemDetails.map(
        ({ promise, nodes, what }) => `${promise} of ${nodes.map(({ name }) => name)}: ${what}`,
      ),
  }
}

t.test('a disk that is slower than the others loses its leaderships, and for longer after a relapse', t =>
  onVirtualTime(
    t,
    async world => {
      const { c, leads, problems } = await startThree(world)
      const awayMs: number[] = []
      for (let turn = 0; turn < 2; turn += 1) {
        t.ok(leads('c'))
        c.syncMs = 200
        await world.until(() => !leads('c'), 'c has handed over', { withinMs: 25_000 })
        t.match(await problems(), [/^disk-speed of c: .* 0\.2 s to sync.*most other nodes take at most 2 ms/])
        c.syncMs = 2
        const repairedAt = world.clock.now()
        await world.until(() => leads('c'), 'c leads again', { withinMs: 150_000 })
        awayMs.push(world.clock.now() - repairedAt)
      }
      t.same(
        awayMs.map(ms => Math.floor(ms / 60_000)),
        [1, 2],
      )
      t.same(await problems(), [])
    },
    raft,
  ),
)

t.test('a starved node is named for its CPU, although its syncs take long too', t =>
  onVirtualTime(
    t,
    async world => {
      const { c, leads, problems } = await startThree(world)
      Object.assign(c, { waiting: 0.95, syncMs: 100 })
      await world.until(() => !leads('c'), 'c has handed over', { withinMs: 20_000 })
      await world.advance(10_000)
      t.match(await problems(), [
        /^resources of c: .*too little CPU time.* 95 % .* at most 0 % on most other nodes/,
      ])
      t.match(world.logs.join('\n'), /c warn node: this node gets too little CPU time, so it hands over/)
      Object.assign(c, { waiting: 0, syncMs: 2 })
      await world.until(() => leads('c'), 'c leads again', { withinMs: 80_000 })
      await world.advance(2000)
      t.same(await problems(), [])
    },
    raft,
  ),
)

t.test('a process that runs for 50 of every 500 ms is starved', t =>
  onVirtualTime(
    t,
    async world => {
      const { leads, problems } = await startThree(world)
      const process = world.processOf('c')
      repeat(world.clock, 500, () => {
        process.pause()
        world.clock.after(450, process.resume)
      })
      await world.until(() => !leads('c'), 'c has handed over', { withinMs: 35_000 })
      t.match(await problems(), [/node c .*too little CPU time/])
    },
    raft,
  ),
)

t.test('nothing moves if all nodes become slow and recover, one after the other', t =>
  onVirtualTime(
    t,
    async world => {
      const { a, b, c, terms, problems } = await startThree(world)
      const before = terms()
      async function change(to: object, forMs: number): Promise<void> {
        for (const machine of [a, b, c]) {
          Object.assign(machine, to)
          await world.advance(1000)
        }
        await world.advance(forMs)
      }
      for (const slow of [{ waiting: 0.95 }, { waiting: 0, syncMs: 200 }]) {
        await change(slow, 20_000)
        t.same(await problems(), [])
      }
      await change({ syncMs: 400 }, 25_000)
      t.equal((await problems()).length, 3, 'above a quarter of a second, a disk is named in any case')
      a.syncMs = 2
      await world.advance(6000)
      await change({ syncMs: 2 }, 65_000)
      t.same(await problems(), [])
      t.same(terms(), before)
    },
    raft,
  ),
)

t.test('no disk is blamed while all nodes are short of CPU time, but a slow one is afterwards', t =>
  onVirtualTime(
    t,
    async world => {
      const { a, b, c, problems } = await startThree(world)
      // The machine recovers for a moment every few seconds.
      for (let turn = 0; turn < 10; turn += 1)
        for (const waiting of [0.95, 0.95, 0]) {
          for (const machine of [a, b, c]) Object.assign(machine, { waiting, syncMs: 600 })
          await world.advance(1000)
        }
      t.same(await problems(), [])
      for (const machine of [a, b]) machine.syncMs = 2
      await world.advance(30_000)
      t.match(await problems(), [/^disk-speed of c: /])
    },
    raft,
  ),
)

t.test('data that queues up for a starved node is not blamed on the link', t =>
  onVirtualTime(
    t,
    async world => {
      const { c, node, stopLoad } = await startThree(world)
      stopLoad()
      for (const from of 'ab') limitLink(world.network, from, 'c', 125_000)
      const isLedHere = (id: string): boolean =>
        leaderOf(world, partitionOf({ type: 'note', id }, partitions.length)) === node
      const id = [...'abcdefghijklmnopqrstuvwxyz'].find(isLedHere)
      async function slowLinks(): Promise<readonly string[]> {
        await node.execute('note', id, { type: 'Note', data: { bytes: 600_000 } })
        await world.advance(6000)
        return (await node.status()).notes.filter(text => text.includes('data queues up'))
      }
      t.match(await slowLinks(), [/to node c is slow/])
      c.waiting = 0.95
      t.same(await slowLinks(), [])
    },
    raft,
  ),
)

t.test('a member whose announcement expires may lead again, and the revision shows that', async t => {
  const clock = createManualClock()
  const serve = t.captureFn(() => {})
  const disks = createSlowDisks({
    self: 'a',
    rpc: { serve },
    clock,
    log: silentLog,
    store: {},
    peers: () => ['b'],
    isMember: () => true,
    isFull: () => true,
    delaysCommands: () => false,
  })
  disks.start()
  t.teardown(disks.stop)
  const [, announce] = serve.calls[0].args
  announce('b', Uint8Array.of(1))
  const revision = disks.revision()
  await clock.advance(10_000)
  t.same([disks.mayLead('b'), disks.revision()], [false, revision])
  await clock.advance(10_000)
  t.ok(disks.mayLead('b'))
  t.not(disks.revision(), revision, 'the reconciler scans only after a change')
})
