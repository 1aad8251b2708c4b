// One rule for every periodic job: while nothing changes, a round costs the same at two sizes of the data.
// The test meters the ports of whole nodes, so it covers a new job as soon as the application below turns its feature on.

import { hash } from 'node:crypto'
import t from 'tap'
import { silentLog } from '../../src/core/log.ts'
import { KeyCopyWriter } from '../../src/features/archive/keys/key-copy-writer.ts'
import { after, defineAggregate, defineHandler, defineProcess, defineQuery, send } from '../../src/index.ts'
import { referenceOf } from '../../src/store/event-cipher.ts'
import { createMemoryKeyStore } from '../../src/store/memory/memory-key-store.ts'
import { customer, locations } from '../features/archive/customers.ts'
import { archive, ledger, pay } from '../features/archive/damaged-archive.ts'
import { hangDeadlineMs } from '../support/hang-deadline.ts'
import { onVirtualTime } from '../support/virtual-cluster.ts'
import { accountKeptFor, orderKeptFor } from './shop.ts'

t.setTimeout(hangDeadlineMs)

const minuteMs = 60_000
/** Every job has a round in this time, except the archive's listings (`large-archive.long.ts`) and the measurement of disk use. */
const idleMs = 2 * minuteMs
/** The smaller size already fills a reader's page of 50 events, and the list of 200 blocked removals. */
const [small, large] = [50, 200]
/** The key copy's verification makes these calls. It must cover everything, so a test below bounds its step instead. */
const ofKeyVerification = /^(s3:\/\/keys\.(list|read)|keys\.(find|isForgotten))$/
/** Jitter moves a round into or out of the measured time. A cost that follows the data grows fourfold. */
const allowedOf = cost => 1.25 * cost + 20

const placed = { aggregateTypes: ['order'], eventTypes: ['Placed'] }
function fail() {
  throw new Error('a dead letter')
}
const application = {
  aggregates: [
    orderKeptFor('90d'),
    defineAggregate({ ...orderKeptFor('0s'), type: 'blocked' }),
    accountKeptFor('0s', 2),
    defineAggregate({
      ...customer,
      apply: (_state, { data }) => data,
      claims: ({ text }) => (text === undefined ? [] : [`name:${text}`]),
    }),
  ],
  queries: [
    defineQuery({ needsEnded: false, name: 'all', handlesRemoved: true, handle() {} }),
    defineQuery({
      name: 'blocker',
      filter: { aggregateTypes: ['blocked'] },
      handlesRemoved: true,
      handle() {},
    }),
    defineQuery({ needsEnded: false, name: 'ordered', order: 'cluster', filter: placed, handle() {} }),
    defineQuery({ needsEnded: false, name: 'placed', copies: 1, filter: placed, handle() {} }),
    defineQuery({
      needsEnded: false,
      name: 'parking',
      attempts: 1,
      onError: 'park',
      filter: placed,
      handle: fail,
    }),
  ],
  handlers: [defineHandler({ name: 'mailer', onError: 'park', attempts: 1, filter: placed, handle: fail })],
  processes: [
    defineProcess({
      name: 'reminder',
      filter: placed,
      correlate: event => event.aggregate.id,
      emptyState: {},
      react: (_state, { aggregate }) => [
        after('30d', send('order', aggregate.id, { type: 'Reminded', data: {} })),
      ],
    }),
  ],
  partitions: 1,
  archive: locations.archive,
  keysTo: locations.keys,
  timing: { tickMs: 1000, electionTicks: 10, heartbeatTicks: 1 },
}

/** Adds waiting timers, dead letters, ended and removed events, keys, claims, forgotten subjects and archive objects. */
async function addData(world, node, size) {
  await node.consumers.create('absent', { from: 'start', filter: placed })
  async function addOne(id) {
    const execute = (type, command) => node.execute(type, id, { type: command, data: { text: id } })
    await Promise.all([
      execute('order', 'Placed+Delivered'),
      execute('account', 'Deposit'),
      execute('account', 'CloseYear'),
      execute('customer', 'Note'),
    ])
  }
  for (let first = 0; first < size; first += 10) {
    await Promise.all(Array.from({ length: 10 }, (_, offset) => addOne(`id-${first + offset}`)))
    await node.forget(`id-${first}`)
    await world.advance(5000)
  }
  await Promise.all(
    Array.from({ length: 4 * size }, (_, id) =>
      node.execute('blocked', `${id}`, { type: 'Delivered', data: {} }),
    ),
  )
}

/** Counts the items of collections, and each 100 bytes. */
function sizeOf(value, depth = 0) {
  if (typeof value === 'string' || value instanceof Uint8Array) return value.length / 100
  if (typeof value !== 'object' || value === null || value instanceof AbortSignal || depth > 3) return 0
  const isCollection = Array.isArray(value) || value instanceof Map || value instanceof Set
  const items = isCollection ? [...value.values()] : Object.values(value)
  return items.reduce((sum, item) => sum + sizeOf(item, depth + 1), isCollection ? items.length : 0)
}

/** Adds each call of the port to `costs`, with the size of what it passes and returns. */
function metered(name, port, costs) {
  return new Proxy(port, {
    get(_, key) {
      const [member, call] = [port[key], `${name}.${String(key)}`]
      if (key === 'archivable' && member !== undefined) return metered(call, member, costs)
      if (typeof member !== 'function') return member
      const add = cost => costs.set(call, (costs.get(call) ?? 0) + cost)
      return (...args) => {
        add(1 + sizeOf({ ...args }))
        const result = member.apply(port, args)
        if (key === 'log') return metered(call, result, costs)
        if (result instanceof Promise)
          result.then(
            value => add(sizeOf(value)),
            () => {},
          )
        else add(sizeOf(result))
        return result
      }
    },
  })
}

const meteredPorts = costs => ports => ({
  async openDirectory(request) {
    const { store, keys, ...others } = await ports.openDirectory(request)
    return { ...others, store: metered('store', store, costs), keys: metered('keys', keys, costs) }
  },
  startMesh: async request => metered('mesh', await ports.startMesh(request), costs),
  openObjectStore: async location => metered(location, await ports.openObjectStore(location), costs),
})

async function idleCosts(t, engine, size) {
  const costs = new Map()
  await onVirtualTime(
    t,
    async world => {
      // Without merges, the archive has more objects at the larger size.
      world.bucket(locations.archive).forbidsDeletion = true
      world.database.intercept(
        ({ name, args }) =>
          void costs.set(`database.${name}`, (costs.get(`database.${name}`) ?? 0) + 1 + sizeOf(args)),
      )
      const tuning = { blocks: { charactersMin: 2000 }, newestEntries: 10 }
      const offloading = engine === 'raft' ? { compressAfter: 0, keepLocalMs: 5000, archiveAlone: true } : {}
      const node = await world.start('a', { ...application, ...offloading }, tuning, meteredPorts(costs))
      await world.start('b', application, tuning, meteredPorts(costs))
      await addData(world, node, size)
      await world.until(
        async () => (await node.status()).queries.every(({ lag }) => !lag),
        'the queries have caught up',
      )
      await world.advance(1.5 * minuteMs)
      costs.clear()
      await world.advance(idleMs)
    },
    { engine },
  )
  return costs
}

for (const engine of ['raft', 'database'])
  t.test(`idle nodes cost the same with four times the data (${engine})`, async t => {
    const few = await idleCosts(t, engine, small)
    for (const call of ['store.readPartition', 'keys.fingerprints', 'mesh.send', 's3://archive.read'])
      t.ok(few.get(call) > 0, `${call} is metered`)
    for (const [call, cost] of await idleCosts(t, engine, large)) {
      if (ofKeyVerification.test(call)) continue
      const before = few.get(call) ?? 0
      t.ok(cost <= allowedOf(before), `${call} costs ${Math.round(before)}, and then ${Math.round(cost)}`)
    }
  })

// Verification must read everything, so its steps are bounded instead. `scrubber.system.ts` shows the same for scrubs, on real files.

/** Returns the names of the objects that are read during the work. */
async function readsDuring(bucket, work) {
  const from = bucket.calls.length
  await work()
  return bucket.calls.slice(from).flatMap(({ operation, name }) => (operation === 'read' ? name : []))
}

for (const count of [3000, 12_000])
  t.test(`a copy of ${count} keys is verified completely, in steps of about 256 KiB`, t =>
    onVirtualTime(t, async ({ bucket: bucketAt, clock, random, advance }) => {
      const [bucket, keys] = [bucketAt(locations.keys), createMemoryKeyStore()]
      const keyOf = id => ({
        id: hash('md5', id, 'base64url'),
        subject: referenceOf('default', id),
        aggregate: { type: 'customer', id },
        key: hash('sha256', id, 'buffer'),
      })
      await keys.join({ keys: Array.from({ length: count }, (_, id) => keyOf(`${id}`)), forgotten: [] })
      const [store, cluster] = [bucket.open('a', clock), '0199f0c1-7b7e-7c4c-9d5e-2b1f6a3c8d01']
      const { signal } = new AbortController()
      const writer = new KeyCopyWriter({ store, keys, cluster, clock, random, log: silentLog, signal })
      await writer.update({ mustList: true })
      const unread = new Set(bucket.objects.keys())
      for (let step = 0; step < 12 && unread.size > 0; step += 1) {
        await advance(minuteMs)
        const names = await readsDuring(bucket, () => writer.update({ mustList: false }))
        const bytes = names.reduce((sum, name) => sum + bucket.objects.get(name).length, 0)
        t.ok(bytes < 300 * 1024, `a step reads ${bytes} bytes`)
        for (const name of names) unread.delete(name)
      }
      t.same([...unread], [])
    }),
  )

for (const rounds of [20, 60])
  t.test(`an overdue archive of ${rounds} objects is verified completely, with pauses`, t =>
    onVirtualTime(t, async world => {
      const bucket = world.bucket(archive)
      bucket.forbidsDeletion = true
      const points = await pay(world, await world.start('a', ledger), { rounds })
      await world.stop('a')
      world.turnCalendar(30 * 24 * 60 * minuteMs)
      bucket.latencyMs = 0
      // On this clock, every piece of work takes at least a millisecond.
      let workMs = 0
      await world.start('a', ledger, {}, ({ clock }) => ({
        clock: { ...clock, now: () => clock.now() + workMs++ },
      }))
      const steps = []
      for (let step = 0; step < 200; step += 1)
        steps.push(await readsDuring(bucket, () => world.advance(100)))
      t.same(
        points.filter(({ name }) => !steps.flat().includes(name)),
        [],
      )
      const most = Math.max(...steps.map(names => new Set(names).size))
      t.ok(most <= 15, `at most ${most} objects are read in 100 ms`)
    }),
  )
