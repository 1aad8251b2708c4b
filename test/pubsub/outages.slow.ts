// Streams, cuts and queries follow one rule for a partition that they cannot read. Each row runs against all three.
import t from 'tap'
import { GlynError } from '../../src/core/errors.ts'
import { silentLog } from '../../src/core/log.ts'
import { CutPlanner } from '../../src/features/ordering/cut-planner.ts'
import { createMergedFeed, positionsAfter } from '../../src/pubsub/merged-feed.ts'
import { createTurns } from '../../src/time/turns.ts'
import { pause } from '../../src/time/waiting.ts'
import { createManualClock } from '../mesh/manual-clock.ts'
import { heads, openRunner } from '../readers/query/open-runner.ts'
import { openHeads } from '../support/open-heads.ts'

const tickMs = 100

/** `beforeRead` hangs or throws during an outage. Events get their stamps in the order of the commits. */
function scriptedFeed(beforeRead) {
  const logs = new Map()
  let stamp = 0
  const feed = {
    heads: () => new Map([...logs].map(([partition, log]) => [partition, log.length])),
    onAdvance: () => () => {},
    async read(partition, { afterIndex, limit }) {
      await beforeRead(partition)
      const events = logs.get(partition).slice(afterIndex, afterIndex + limit)
      return { events, throughIndex: afterIndex + events.length }
    },
  }
  function commit(partition, name) {
    const log = logs.get(partition) ?? []
    stamp += 1
    logs.set(partition, [...log, { name, partition, index: log.length + 1, stamp, data: '', metadata: '' }])
  }
  return { logs, feed, commit, clock: createManualClock(), closedHeads: openHeads(feed) }
}

/** Returns a function that starts `step` unless it is running or has failed. */
function oneAtATime(step, seen) {
  let isBusy = false
  return () => {
    if (isBusy) return
    isBusy = true
    step().then(
      () => {
        isBusy = false
      },
      error => seen.push(error.code),
    )
  }
}

/** Each reader appends the names of the events to `seen`, in the order in which it delivers them. */
const readers = {
  stream(_t, beforeRead, seen) {
    const { feed, commit, clock, closedHeads } = scriptedFeed(beforeRead)
    const merged = createMergedFeed({ feed, closedHeads, clock, turns: createTurns(clock) })
    const request = { eventsMax: 100, signal: new AbortController().signal }
    let positions = new Map()
    const tick = oneAtATime(async () => {
      const { runs = [] } = (await merged.next(positions, feed.heads(), request)) ?? {}
      positions = positionsAfter(positions, runs)
      seen.push(...runs.flatMap(run => run.events).map(event => event.name))
    }, seen)
    return { clock, commit, tick }
  },

  cut(_t, beforeRead, seen) {
    const { logs, feed, commit, clock, closedHeads } = scriptedFeed(beforeRead)
    const needs = { clock, log: silentLog, feed, pubsub: { closedHeads } }
    const planner = new CutPlanner(needs, new AbortController().signal)
    const covered = new Map()
    const tick = oneAtATime(async () => {
      for (const stage of (await planner.plan(covered, { isHistory: false })).stages) {
        const events = stage.flatMap(([partition, end]) =>
          logs.get(partition).slice(covered.get(partition), end),
        )
        seen.push(...events.sort((a, b) => a.stamp - b.stamp).map(event => event.name))
        for (const reach of stage) covered.set(...reach)
      }
    }, seen)
    return { clock, commit, tick, unordered: () => planner.unordered() }
  },

  async query(t, beforeRead, seen) {
    const { clock, send, source, reports } = await openRunner(t, {
      query: { handle: id => void seen.push(id) },
    })
    await send({ type: 'complete', positions: [] })
    const changed = new Map()
    const inbox = []
    let served = 0
    function commit(partition, id) {
      changed.set(partition, source.append(partition, { id, events: [['Added', {}]] }))
      source.all().find(({ aggregateId }) => aggregateId === id).stamp = source.all().length
    }
    async function serve({ id, partition, ...range }) {
      try {
        await beforeRead(partition)
        inbox.push({ type: 'events', id, ...(await source.read(partition, range)) })
      } catch ({ message }) {
        inbox.push({ type: 'read-failed', id, error: { message } })
        clock.after(2 * tickMs, () => inbox.push({ type: 'retry', partition }))
      }
    }
    async function tick() {
      if (changed.size > 0)
        await send(heads(...[...changed].map(([partition, index]) => ({ partition, index, readable: 0 }))))
      changed.clear()
      do {
        for (const read of reports('read').slice(served)) void serve(read)
        served = reports('read').length
        await send()
      } while (inbox.length > 0 && (await send(...inbox.splice(0))))
    }
    return { clock, commit, tick }
  },
}

const faults = {
  hangs: ended => ended,
  fails: () => Promise.reject(new GlynError('UNAVAILABLE', 'no replica')),
  'is damaged': () => Promise.reject(new GlynError('STORE_CORRUPT', 'the hash differs')),
}

async function open(t, reader, fault) {
  const outages = new Map()
  const seen = []
  const subject = await readers[reader](t, partition => outages.get(partition)?.(), seen)
  const ended = Promise.withResolvers()
  return {
    ...subject,
    seen,
    block(...partitions) {
      for (const partition of partitions) outages.set(partition, () => faults[fault](ended.promise))
    },
    heal() {
      outages.clear()
      ended.resolve()
    },
    /** New reads succeed after this delay. Those that hang keep hanging. */
    slowDown: (partition, delayMs) => outages.set(partition, () => pause(subject.clock, delayMs)),
    async pass(ms) {
      for (let passedMs = 0; passedMs < ms; passedMs += tickMs) {
        await subject.tick()
        await subject.clock.advance(tickMs)
      }
    },
  }
}

const rows = {
  async 'a short outage keeps the order'(t, { block, commit, pass, heal, seen }) {
    block(2)
    commit(2, 'cause')
    commit(1, 'effect')
    await pass(3000)
    heal()
    await pass(900)
    t.same(seen, ['cause', 'effect'])
  },

  async 'a long outage costs one wait of four seconds, and loses nothing'(
    t,
    { block, commit, pass, heal, seen },
  ) {
    block(2)
    commit(2, 'late')
    commit(1, 'first')
    await pass(3900)
    t.same(seen, [])
    await pass(400)
    t.same(seen, ['first'])
    await pass(2000)
    commit(1, 'second')
    await pass(400)
    t.same(seen, ['first', 'second'])
    heal()
    await pass(1000)
    t.same(seen, ['first', 'second', 'late'])
  },

  async 'an outage that nothing has overtaken keeps the order'(t, { block, commit, pass, slowDown, seen }) {
    block(2)
    commit(2, 'cause')
    await pass(10_000)
    slowDown(2, 500)
    commit(3, 'effect')
    await pass(1500)
    t.same(seen, ['cause', 'effect'])
  },

  async 'the wait is renewed only once'(t, { block, commit, pass, seen }) {
    block(2)
    commit(2, 'late')
    await pass(10_000)
    commit(1, 'first')
    await pass(3900)
    t.same(seen, [])
    await pass(500)
    commit(1, 'second')
    await pass(400)
    t.same(seen, ['first', 'second'])
  },

  async 'the waits for many partitions do not add up'(t, { block, commit, pass, seen }) {
    for (let partition = 1; partition < 40; partition += 1) {
      block(partition)
      commit(partition, `late ${partition}`)
    }
    commit(40, 'first')
    await pass(4600)
    t.same(seen, ['first'])
  },
}

for (const reader of Object.keys(readers))
  for (const fault of Object.keys(faults)) {
    // A stream has a caller to report the damage to.
    if (reader === 'stream' && fault === 'is damaged') continue
    for (const [claim, run] of Object.entries(rows))
      t.test(`a ${reader}, and a partition that ${fault}: ${claim}`, async t =>
        run(t, await open(t, reader, fault)),
      )
  }

t.test('a stream fails at a damaged partition', async t => {
  const { block, commit, pass, seen } = await open(t, 'stream', 'is damaged')
  block(2)
  commit(2, 'cause')
  commit(1, 'effect')
  await pass(200)
  t.same(seen, ['STORE_CORRUPT'])
})

t.test('the planner of cuts reports a partition for as long as it leaves it out', async t => {
  const { clock, block, commit, pass, heal, unordered } = await open(t, 'cut', 'is damaged')
  const sinceMs = clock.wallTime() + 4000
  block(2)
  commit(2, 'late')
  await pass(3900)
  t.equal(unordered(), null)
  await pass(2000)
  commit(1, 'first')
  await pass(3000)
  t.same(unordered(), { sinceMs, partitions: [2], why: 'the hash differs' })
  heal()
  await pass(1000)
  t.equal(unordered(), null)
})
