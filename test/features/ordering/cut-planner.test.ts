// Cuts give any history the default order, and readers find that order whichever events they lack.
import t from 'tap'
import { cutsAggregate } from '../../../src/core/history/event-order.ts'
import { silentLog } from '../../../src/core/log.ts'
import { CutPlanner } from '../../../src/features/ordering/cut-planner.ts'
import { createCutWriter } from '../../../src/features/ordering/cut-writer.ts'
import { createOrderedReader } from '../../../src/store/ordered-reader.ts'
import { inCausalOrder } from '../../../src/testing/simulator/checks/order-watch.ts'
import { createDice } from '../../../src/testing/simulator/world/seeded-random.ts'
import { pause } from '../../../src/time/waiting.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'
import { openHeads } from '../../support/open-heads.ts'

/** `keyOf` returns the time or the stamp of the nth event. */
function historyOf(count, dice, keyOf) {
  const logs = new Map([1, 2, 3].map(partition => [partition, []]))
  const events = Array.from({ length: count }, (_, id) => {
    const partition = dice.integer(1, 3)
    const log = logs.get(partition)
    log.push({ id, partition, index: log.length + 1, data: '', metadata: '', timeMs: 0, ...keyOf(id) })
    return log.at(-1)
  })
  const heads = new Map([...logs].map(([partition, { length }]) => [partition, length]))
  const read = async (partition, { afterIndex, limit }) => ({
    events: logs.get(partition).slice(afterIndex, afterIndex + limit),
    throughIndex: afterIndex + limit,
  })
  return { events, feed: { heads: () => heads, read, onAdvance: () => () => {} } }
}

async function cutsOf(feed) {
  const clock = { now: () => 0, soon: queueMicrotask, after: () => () => {} }
  const needs = { clock, log: silentLog, feed, pubsub: { closedHeads: openHeads(feed) } }
  const planner = new CutPlanner(needs, new AbortController().signal)
  const covered = new Map()
  const cuts = []
  for (;;) {
    const { stages } = await planner.plan(covered, { isHistory: cuts.length === 0 })
    if (stages.length === 0) return cuts
    for (const reach of stages.flat()) covered.set(...reach)
    const index = feed.heads().get(1) + cuts.length + 1
    cuts.push({ index, stages, data: JSON.stringify({ stages, end: covered.get(1) ?? 0 }) })
  }
}

/** The reader sometimes restarts from its positions, and some of its reads fail. */
async function readAll(feed, cuts, dice, isWanted) {
  const failure = new Error('unavailable')
  const reader = createOrderedReader({
    readCuts: async afterIndex => ({
      events: cuts.filter(({ index }) => index > afterIndex),
      throughIndex: cuts.at(-1).index,
    }),
    async read(partition, { afterIndex }) {
      if (dice.chance(0.1)) throw failure
      const page = await feed.read(partition, { afterIndex, limit: dice.integer(1, 9) })
      return { ...page, events: page.events.filter(isWanted) }
    },
  })
  const ids = []
  for (;;) {
    const page = await reader
      .next({ limit: 20 })
      .catch(error => (error === failure ? null : Promise.reject(error)))
    if (page === undefined) return ids
    if (page === null) continue
    ids.push(...page.events.map(({ id }) => id))
    if (dice.chance(0.3)) reader.move(page.after)
  }
}

t.test('a filter or a removal changes nothing of the order, even where times fall', async t => {
  for (let seed = 1; seed <= 10; seed += 1) {
    const dice = createDice(seed)
    // Skewed clocks have written the older half, and past records lie between the stamped entries.
    const { events, feed } = historyOf(120, dice, id =>
      id < 60 || dice.chance(0.1) ? { timeMs: id + dice.integer(0, 9) } : { stamp: id },
    )
    const cuts = await cutsOf(feed)
    for (const every of [1, 2, 5]) {
      const isWanted = ({ id }) => id % every === 0
      const due = inCausalOrder(events)
        .filter(isWanted)
        .map(({ id }) => id)
      t.equal(
        String(await readAll(feed, cuts, dice, isWanted)),
        String(due),
        `seed ${seed}, one event in ${every}`,
      )
    }
  }
})

t.test('a long history whose times never fall needs one stage', async t => {
  const { feed } = historyOf(20_000, createDice(1), id => ({ timeMs: id }))
  const stages = (await cutsOf(feed)).flatMap(cut => cut.stages)
  t.same(
    stages.map(stage => stage.toSorted()),
    [[...feed.heads()]],
  )
})

t.test('a history whose times keep falling is divided into cuts of a bounded size', async t => {
  const dice = createDice(1)
  const { feed } = historyOf(30_000, dice, id => ({ timeMs: id + dice.integer(0, 9) }))
  const cuts = await cutsOf(feed)
  t.ok(cuts.length > 1)
  for (const { data } of cuts) t.ok(data.length < 200_000, `${data.length} bytes`)
  t.same([...new Map(cuts.flatMap(({ stages }) => stages.flat()))].sort(), [...feed.heads()])
})

/** Starts a writer on this list of cuts. With `isDeposed`, it stops after one cut. */
function startWriter(
  clock,
  feed,
  cuts,
  { isDeposed = false, leftOut = [], headOf = async partition => feed.heads().get(partition) } = {},
) {
  const state = () => cuts.reduce(cutsAggregate.apply, cutsAggregate.emptyState)
  const index = 1_000_000
  const writer = createCutWriter({
    clock,
    log: silentLog,
    feed: { updateHead() {}, ...feed },
    headOf,
    pubsub: { closedHeads: { ...openHeads(feed), leftOut: () => leftOut } },
    list: () => 'list',
    isOn: () => true,
    engine: { status: () => ({ role: 'leader', canServe: true, term: 1 }) },
    store: { readAggregate: () => cuts },
    host: () => ({
      load: async () => ({ state: state(), sequence: cuts.length }),
      loadEvents: async () => [{ index, data: JSON.stringify(cuts.at(-1).data) }],
      async execute(_, { command }) {
        cuts.push(cutsAggregate.handle(state(), command))
        if (isDeposed) writer.stop()
        return { type: 'accepted', position: { index } }
      },
    }),
  })
  writer.markAwaited()
  return writer
}

t.test('every cut of a long history waits for a slow read, also under a new leader', async t => {
  const dice = createDice(1)
  const { feed } = historyOf(30_000, dice, id => ({ timeMs: id + dice.integer(0, 9) }))
  async function cutsWith(delayMs, isDeposed) {
    const clock = createManualClock()
    const cuts = []
    const delayed = new Set()
    async function read(partition, range) {
      if (partition === 2 && !delayed.has(cuts.length)) {
        delayed.add(cuts.length)
        await pause(clock, delayMs)
      }
      return feed.read(partition, range)
    }
    if (isDeposed) startWriter(clock, feed, cuts, { isDeposed })
    await clock.advance(2000)
    startWriter(clock, { ...feed, read }, cuts)
    await clock.advance(30_000)
    return cuts
  }
  const due = await cutsWith(0, false)
  t.ok(due.length > 1)
  t.notOk(due.at(-1).data.hasMoreHistory, 'later cuts may leave a partition out')
  for (const isDeposed of [false, true])
    t.ok(JSON.stringify(await cutsWith(5000, isDeposed)) === JSON.stringify(due), `new leader: ${isDeposed}`)
})

t.test('the first cut waits for a head that is unknown', async t => {
  const clock = createManualClock()
  const { feed } = historyOf(30, createDice(1), id => ({ timeMs: id }))
  const known = new Map(feed.heads()).set(2, 0)
  const cuts = []
  let hasLeader = false
  startWriter(clock, { ...feed, heads: () => known, updateHead: (...head) => known.set(...head) }, cuts, {
    leftOut: [2],
    headOf: async partition =>
      partition !== 2 || hasLeader ? feed.heads().get(partition) : Promise.reject(new Error('no leader')),
  })
  await clock.advance(10_000)
  t.same(cuts, [])
  hasLeader = true
  await clock.advance(30_000)
  t.same(cuts[0].data.stages.flat().sort(), [...feed.heads()])
})

t.test('the waits for many partitions add neither to each other nor to that of closing', async t => {
  const partitions = Array.from({ length: 100 }, (_, at) => at + 1)
  const feed = {
    heads: () => new Map(partitions.map(partition => [partition, 1])),
    read: async partition => (partition === 100 ? { events: [], throughIndex: 1 } : new Promise(() => {})),
    onAdvance: () => () => {},
  }
  for (const [leftOut, waitMs] of [
    [[], 4200],
    [partitions.slice(0, -1), 450],
  ]) {
    const clock = createManualClock()
    const cuts = [{ data: { stages: [], end: 0 } }]
    startWriter(clock, feed, cuts, { leftOut })
    await clock.advance(waitMs)
    t.same(cuts[1]?.data.stages, [[[100, 1]]], `within ${waitMs} ms`)
  }
})
