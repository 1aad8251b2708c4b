// One rule for every periodic job: while nothing changes, a round costs the same at two sizes of the data.
// The test meters the ports and the code of whole nodes, so it covers a new job as soon as the application below turns its feature on.
// Runs in its own process: it turns on V8's coverage counters.

import { hash } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { silentLog } from '../../src/core/log.ts'
import { createDiskWatch } from '../../src/diagnosis/disk.ts'
import { createActivity } from '../../src/diagnosis/traffic/activity.ts'
import { KeyCopyWriter } from '../../src/features/archive/keys/key-copy-writer.ts'
import { deletionForbidden } from '../../src/features/archive/locations/object-store.ts'
import { RuleScan } from '../../src/features/retention/rule-scan.ts'
import { after, defineAggregate, defineHandler, defineProcess, defineQuery, send } from '../../src/index.ts'
import { systemClock } from '../../src/platform/system-clock.ts'
import { referenceOf } from '../../src/store/event-cipher.ts'
import { createMemoryKeyStore } from '../../src/store/memory/memory-key-store.ts'
import { objectsAfter } from '../features/archive/aged-archive.ts'
import { customer, locations } from '../features/archive/customers.ts'
import { archive, ledger, objectsOf, pay, statusOf } from '../features/archive/damaged-archive.ts'
import { archivedIn, nodeWithArchive } from '../features/archive/node-with-archive.ts'
import { startArchiver } from '../features/archive/some-archive.ts'
import { added, logOf } from '../features/backup/some-log.ts'
import { meterCode } from '../support/code-meter.ts'
import { directoryOf } from '../support/directory-of.ts'
import { hangDeadlineMs } from '../support/hang-deadline.ts'
import { onVirtualTime } from '../support/virtual-cluster.ts'
import { accountKeptFor, orderKeptFor } from './shop.ts'

t.setTimeout(hangDeadlineMs)

const takeCodeCosts = meterCode(t)

const minuteMs = 60_000
const dayMs = 24 * 60 * minuteMs
/** Every job has a round in this time, or after a jump of the clock. */
const idleMs = 2 * minuteMs
const sliceMs = 5000
/** The smaller size already fills a reader's page of 50 events, and the list of 200 blocked removals. */
const [small, large] = [50, 200]
const exempt = [
  // The key copy's verification must cover everything, so a test below bounds its step instead.
  /^(s3:\/\/keys\.(list|read)|keys\.(find|isForgotten))$/,
  /(key-(fingerprints|store|objects|copy-writer)|known-keys-codec|merged-keys|core\/aggregate\/names)\.ts$/,
  // These lists have limits above both sizes: 1,200 blocked events, and an hour of samples. Tests below exceed the limits.
  /(rule-scan|blocked-removals|diagnosis\/traffic\/activity)\.ts$/,
  // Binary searches grow visibly among a handful of objects. A test below compares thousands.
  /series-objects\.ts$/,
  // This file stands in for PostgreSQL.
  /memory-key-database\.ts$/,
  // This file only forwards the calls of ports, which are metered by their names.
  /refuse-after-close\.ts$/,
]
/** The archive's hourly check must cover everything, too. */
const ofArchiveCheck = /^(s3:\/\/archive\.list|features\/archive\/(format\/|writer\/archive-health))/
/** Jitter moves a frequent round into or out of the measured time. A cost that follows the data grows fourfold. */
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

/** The rare jobs compare times, so a jump makes them due without the cost of the hours in between. */
const jumping = (clock, jumped) => ({ ...clock, now: () => clock.now() + jumped.ms })
/** A jump looks like a stall, after which a node would refuse whichever requests happen to arrive next. */
const forJumps = { refusesLateRequests: false }

/** Jumps once the nodes have done nothing for longer than any call takes, because a call in flight would time out. */
async function jumpWhenQuiet(world, jumped, ms) {
  const ofTimers = /^(time\/|core\/priority-queue)/
  const isQuiet = async () =>
    [...(await costsOf(() => world.advance(20)))].every(([file, cost]) => cost === 0 || ofTimers.test(file))
  await world.until(isQuiet, 'no call is in flight', { withinMs: 5000, everyMs: 1 })
  jumped.ms += ms
}

/** Adds the costs of the code to those that the ports report during the work. */
async function costsOf(work, costs = new Map()) {
  costs.clear()
  takeCodeCosts()
  await work()
  return new Map([...costs, ...takeCodeCosts()])
}

/**
 * Measures for twice `windowMs`, and returns the cost of each name in its costliest window. A fixed window would hold
 * one round more or less of a job, depending on when its first round happened to be.
 */
async function peakCostsOf(world, windowMs, costs) {
  const [slices, peaks, length] = [[], new Map(), windowMs / sliceMs]
  while (slices.length < 2 * length) slices.push(await costsOf(() => world.advance(sliceMs), costs))
  for (const name of new Set(slices.flatMap(slice => [...slice.keys()])))
    for (let first = 0; first <= length; first += 1) {
      const cost = slices.slice(first, first + length).reduce((sum, slice) => sum + (slice.get(name) ?? 0), 0)
      peaks.set(name, Math.max(peaks.get(name) ?? 0, cost))
    }
  return peaks
}

function compareCosts(t, few, many, ignored = []) {
  const grown = [...many]
    .map(([name, cost]) => ({ name, before: few.get(name) ?? 0, cost }))
    .filter(({ name, before, cost }) => cost > allowedOf(before) && !ignored.some(one => one.test(name)))
  t.same(grown, [], `none of ${many.size} costs follows the data`)
}

const meteredPorts = (costs, jumped) => ports => ({
  clock: jumping(ports.clock, jumped),
  async openDirectory(request) {
    const { store, keys, ...others } = await ports.openDirectory(request)
    return { ...others, store: metered('store', store, costs), keys: metered('keys', keys, costs) }
  },
  startMesh: async request => metered('mesh', await ports.startMesh(request), costs),
  openObjectStore: async location => metered(location, await ports.openObjectStore(location), costs),
})

async function idleCosts(t, engine, size) {
  const [costs, jumped, rounds] = [new Map(), { ms: 0 }, {}]
  await onVirtualTime(
    t,
    async world => {
      // Without merges, the archive has more objects at the larger size.
      world.bucket(locations.archive).forbidsDeletion = true
      world.database.intercept(
        ({ name, args }) =>
          void costs.set(`database.${name}`, (costs.get(`database.${name}`) ?? 0) + 1 + sizeOf(args)),
      )
      const tuning = { ...forJumps, blocks: { charactersMin: 2000 }, newestEntries: 10 }
      const offloading = engine === 'raft' ? { compressAfter: 0, keepLocalMs: 5000, archiveAlone: true } : {}
      const node = await world.start(
        'a',
        { ...application, ...offloading },
        tuning,
        meteredPorts(costs, jumped),
      )
      await world.start('b', application, tuning, meteredPorts(costs, jumped))
      await addData(world, node, size)
      await world.until(
        async () => (await node.status()).queries.every(({ lag }) => !lag),
        'the queries have caught up',
      )
      await world.advance(minuteMs / 2)
      // The larger size takes longer to add. After an hour, that no longer decides which problems are reported, or whether
      // retention records the partition's age, which it does at doubling intervals.
      await jumpWhenQuiet(world, jumped, 61 * minuteMs)
      world.turnCalendar(61 * minuteMs)
      await world.advance(minuteMs)
      // The nodes started at time 0. At both sizes, the next jump then falls between two rounds of the half-minute timers.
      await world.advance(minuteMs - ((world.clock.now() - 35_000) % minuteMs))
      const ofMinute = await peakCostsOf(world, minuteMs, costs)
      rounds.frequent = new Map([...ofMinute].map(([name, cost]) => [name, (cost * idleMs) / minuteMs]))
      await jumpWhenQuiet(world, jumped, 61 * minuteMs)
      rounds.rare = await peakCostsOf(world, 20_000, costs)
      // A virtual node has no directory, and so would never measure its disk use.
      const [store, { feed }] = [metered('store', world.diskOf('b').store, costs), world.partsOf('b')]
      const disk = createDiskWatch({
        path: directoryOf(t),
        clock: world.clock,
        store,
        heads: () => feed.heads(),
      })
      rounds.disk = await costsOf(disk, costs)
    },
    { engine },
  )
  return rounds
}

for (const engine of ['raft', 'database'])
  t.test(`idle nodes cost the same with four times the data (${engine})`, async t => {
    const [few, many] = [await idleCosts(t, engine, small), await idleCosts(t, engine, large)]
    for (const call of ['store.readPartition', 'keys.fingerprints', 'mesh.send', 's3://archive.read'])
      t.ok(few.frequent.get(call) > 0, `${call} is metered`)
    t.ok(few.rare.get('features/archive/writer/archive-follower.ts') > 0, 'a follower has polled')
    t.ok(few.disk.get('store.statistics') > 0, 'the disk use was measured')
    compareCosts(t, few.frequent, many.frequent, exempt)
    compareCosts(t, few.rare, many.rare, [...exempt, ofArchiveCheck])
    compareCosts(t, few.disk, many.disk)
  })

t.test('offloading does not scan the archive again for a block that is still too young', async t => {
  const clock = { ...systemClock }
  const { store, leaving, reading } = await nodeWithArchive(t, { keepMs: 0, clock })
  const range = { afterIndex: 0, throughIndex: 300, limit: 300 }
  const [, { firstIndex, lastIndex }] = store.archivable.ends(1, range)
  const timeAt = index => store.readPartition(1, range).events[index - 1].timeMs
  const [firstMs, lastMs] = [timeAt(firstIndex), timeAt(lastIndex)]
  clock.wallTime = () => firstMs + 1
  await leaving.work()
  t.equal(archivedIn(store), 2 * (firstIndex - 1))
  const listings = t.capture(reading, 'list', reading.list)
  await leaving.work()
  t.equal(listings().length, 0)
  clock.wallTime = () => lastMs + 1
  await leaving.work()
  t.equal(archivedIn(store), 2 * lastIndex)
})

t.test('offloading lists only the end of an archive whose newest time holds it back', async t => {
  const keepMs = Date.now()
  const clock = { ...systemClock, wallTime: () => 3 * keepMs }
  const { store, leaving, reading, archive, entries } = await nodeWithArchive(t, { keepMs, clock })
  await leaving.work()
  const listings = t.capture(reading, 'list', reading.list)
  await leaving.work()
  t.same(await Promise.all(listings().map(async ({ returned }) => (await returned).length)), [1])
  t.equal(archivedIn(store), 0)
  entries.set(3, logOf([added('later', 1)]))
  await startArchiver(archive, { entries }, { clock }).flush(new AbortController().signal)
  await leaving.work()
  t.ok(archivedIn(store) > 0, 'a later restore point lets it continue')
})

t.test('offloading continues if the archive ends with a merged object', async t => {
  const [keepMs, { signal }] = [Date.now(), new AbortController()]
  const clock = { ...systemClock, wallTime: () => 3 * keepMs }
  const { store, leaving, archive, entries } = await nodeWithArchive(t, { keepMs, clock })
  const writer = startArchiver(archive, { entries }, { clock })
  entries.set(3, logOf([added('later', 1)]))
  await writer.flush(signal)
  await writer.work()
  t.match(
    (await archive.list('', signal)).at(-1).name,
    /09-0+16$/,
    'it has merged the new increment with old ones',
  )
  await leaving.work()
  t.ok(archivedIn(store) > 0, 'the newest increment decides what is old')
})

// A folder, unlike a bucket, cannot be read from a given name. Both sizes are read on the main thread, where the code is metered.
t.test('idle jobs cost the same with four times the files in a folder', async t => {
  async function measure(count) {
    const [keepMs, time, { signal }] = [Date.now(), { ms: 0 }, new AbortController()]
    const clock = { ...systemClock, now: () => time.ms, wallTime: () => 3 * keepMs }
    const { store, leaving, archive, place, entries } = await nodeWithArchive(t, { keepMs, clock })
    const { name: last } = (await archive.list('', signal)).at(-1)
    for await (const [name, bytes] of objectsAfter(last, await archive.read(last, signal), count))
      writeFileSync(join(place, name), bytes)
    const remove = () => Promise.reject(deletionForbidden('the folder is append-only'))
    const writer = startArchiver({ ...archive, remove }, { entries }, { clock })
    const follower = startArchiver(archive, { entries }, { clock, isLeader: () => false })
    async function round() {
      time.ms += 10 * minuteMs
      for (const job of [writer, follower, leaving]) await job.work()
    }
    await round()
    await round()
    const costs = await costsOf(round)
    t.has([writer.state(), follower.state()], Array(2).fill({ increments: count, problem: null }))
    t.equal(archivedIn(store), 0)

    entries.set(3, logOf([added('later', 1)]))
    await round()
    t.equal(follower.state().increments, count + 1, 'the next poll sees a new restore point')
    t.ok(archivedIn(store) > 0, 'offloading sees it, too')
    return costs
  }
  const few = await measure(400)
  for (const file of ['writer/archive-health', 'writer/archive-follower', 'offload/newest-time'])
    t.ok(few.get(`features/archive/${file}.ts`) > 0, `${file} has had a round`)
  compareCosts(t, few, await measure(1600))
})

t.test('a retention rule costs the same with four times the blocked events', async t => {
  function readPartition(_partition, { afterIndex, throughIndex, limit }) {
    const length = Math.min(limit, throughIndex - afterIndex)
    const events = Array.from({ length }, (_, offset) => ({ index: afterIndex + offset + 1 }))
    return { events, throughIndex: afterIndex + length }
  }
  const by = [{ text: 'a query has failed', nodes: [] }]
  const rule = {
    keepMs: 0,
    matches: () => true,
    act: (_partition, events) => events.map(event => ({ event, by })),
  }
  async function measure(head) {
    const needs = { clock: systemClock, store: { readPartition }, closed: new AbortController().signal }
    const scan = new RuleScan(needs, { partition: 1, owner: 'order', through: 0 })
    async function round() {
      await scan.sweep(rule, { progress: { through: 0, seen: [] }, ageMs: 0, head })
      scan.endRound(null)
      t.has(scan.report(Number), { by })
    }
    for (let count = 0; count < 6; count += 1) await round()
    return await costsOf(round)
  }
  compareCosts(t, await measure(1500), await measure(6000))
})

t.test('sampling the activity costs the same after four times as many busy hours', t =>
  onVirtualTime(t, async ({ clock, advance }) => {
    let accepted = 0
    const others = { replayed: 0, rejected: 0, failed: 0, errors: {}, durations: { counts: [] } }
    const counts = () => ({ ...others, accepted: accepted++ })
    const closing = new AbortController()
    createActivity({ clock, counts, closed: closing.signal, members: { method() {} } })
    await advance(60 * minuteMs)
    const few = await costsOf(() => advance(minuteMs))
    t.ok(few.get('diagnosis/traffic/activity.ts') > 0, 'it has had a round')
    await advance(180 * minuteMs)
    compareCosts(t, few, await costsOf(() => advance(minuteMs)))
    closing.abort()
  }),
)

/** Both sizes fill two slices of a listing. */
const [fewObjects, manyObjects] = [4000, 16_000]

/** Returns the result of `measure`, which gets a stopped node whose archive has this many objects. */
async function withAgedArchive(t, count, measure) {
  let result = new Map()
  await onVirtualTime(t, async world => {
    const bucket = world.bucket(archive)
    bucket.forbidsDeletion = true
    await pay(world, await world.start('a', ledger))
    await world.stop('a')
    const last = objectsOf(world).at(-1)
    for await (const [name, bytes] of objectsAfter(last, bucket.objects.get(last), count))
      bucket.objects.set(name, bytes)
    const start = (name, changeClock) =>
      world.start(name, { ...ledger, timing: application.timing }, forJumps, ({ clock }) => ({
        clock: changeClock(clock),
      }))
    result = await measure({ world, bucket, start, count })
  })
  return result
}

t.test('between two hourly checks, members cost the same with four times the archive', async t => {
  async function measure({ world, start, count }) {
    const jumped = { ms: 0 }
    const node = await start('a', clock => jumping(clock, jumped))
    await start('b', clock => jumping(clock, jumped))
    await world.advance(5000)
    // This lets the leaderships settle, because a new writer lists everything.
    await jumpWhenQuiet(world, jumped, minuteMs)
    await world.advance(30_000)
    t.ok((await statusOf(node)).increments >= count)
    await jumpWhenQuiet(world, jumped, 11 * minuteMs)
    return await costsOf(() => world.advance(20_000))
  }
  const few = await withAgedArchive(t, fewObjects, measure)
  for (const file of ['archive-follower', 'archive-health'])
    t.ok(few.get(`features/archive/writer/${file}.ts`) > 0, `${file} has had a round`)
  compareCosts(t, few, await withAgedArchive(t, manyObjects, measure))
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
      world.turnCalendar(30 * dayMs)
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

const archiveStates = {
  'awaits merging'({ bucket }) {
    bucket.forbidsDeletion = false
  },
  'is cold and overdue'({ world, bucket }) {
    for (const name of objectsOf(world).slice(0, -1)) bucket.cold.set(name, 'GLACIER')
    world.turnCalendar(30 * dayMs)
  },
}

for (const [state, prepare] of Object.entries(archiveStates))
  t.test(`the steps of the start and the hourly check stay the same in an archive that ${state}`, async t => {
    async function measure({ world, bucket, start, count }) {
      prepare({ world, bucket })
      const [largest, jumped] = [new Map(), { ms: 0 }]
      function endStep() {
        for (const [file, cost] of takeCodeCosts())
          if (file.startsWith('features/archive/')) largest.set(file, Math.max(cost, largest.get(file) ?? 0))
      }
      takeCodeCosts()
      const node = await start('a', clock => ({
        ...jumping(clock, jumped),
        soon(action) {
          endStep()
          return clock.soon(action)
        },
      }))
      await world.until(async () => (await statusOf(node)).increments >= count, 'the archive is listed')
      await world.advance(1000)
      bucket.listedCount = 0
      jumped.ms += 61 * minuteMs
      await world.advance(10_000)
      endStep()
      t.ok(bucket.listedCount > count, 'the hourly check has listed everything')
      return largest
    }
    compareCosts(
      t,
      await withAgedArchive(t, fewObjects, measure),
      await withAgedArchive(t, manyObjects, measure),
    )
  })
