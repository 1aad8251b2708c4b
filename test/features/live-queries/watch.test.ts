// Live queries on whole nodes, on virtual time.
import t, { type Test } from 'tap'
import type { GlynNode } from '../../../src/api/glyn-node.ts'
import { coversToken } from '../../../src/core/history/token.ts'
import { watchLimits } from '../../../src/features/live-queries/watch-limits.ts'
import type { AnyQuery } from '../../../src/readers/query/define-query.ts'
import { createTestCluster } from '../../../src/testing/cluster/create-test-cluster.ts'
import { counter } from '../../support/counter.ts'
import { directoryOf } from '../../support/directory-of.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'
import { add, reader, record, totalOf, totals } from './totals.ts'

const withNode = (
  t: Test,
  query: (world: World) => AnyQuery,
  body: (node: GlynNode, world: World) => Promise<void>,
) =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', { aggregates: [counter], queries: [query(world)], partitions: 4 })
    await world.until(() => node.readiness().isReady, 'the node is ready')
    await body(node, world)
  })
const plain = () => totals()

t.test('a watch yields the current answer and each change, and ends with its signal or its node', t =>
  withNode(t, plain, async (node, world) => {
    const { token: after } = await add(node, 'c-1', 5)
    const stop = new AbortController()
    const seen = record(node.watch('totals', 'of', { id: 'c-1' }, { after, signal: stop.signal }))
    const note = record(node.watch('totals', 'of', { id: 'note' }))
    await world.advance(500)
    await add(node, 'c-1', 2)
    await world.advance(500)
    await add(node, 'c-2')
    await world.advance(500)
    t.same(seen.answers, [5, 7], 'a write to another counter is no change')
    await node.publish({ type: 'Noted', data: 9 })
    await world.advance(500)
    t.same(note.answers, [0, 9], 'a message changes an answer, although no position moves')
    stop.abort()
    await world.stop('a')
    t.match(seen, { isOver: true, error: undefined })
    t.match(note.error, { code: 'SHUTTING_DOWN' })
  }),
)

t.test('a write that does not change the answer moves the token, at most once a second', t =>
  withNode(t, plain, async (node, world) => {
    const seen = record(node.watch('totals', 'of', { id: 'c-1' }))
    await world.advance(2000)
    const before = seen.updates.length
    let token = ''
    for (let count = 0; count < 20; count += 1) {
      token = (await add(node, 'c-1', 0)).token
      await world.advance(100)
    }
    await world.advance(1200)
    t.same(seen.answers, [0])
    t.ok(coversToken(seen.updates.at(-1).token, token))
    t.notOk(coversToken(seen.updates[before].token, token))
    t.ok(seen.updates.length - before <= 4, `${seen.updates.length - before} updates for 20 writes`)
  }),
)

t.test('a slow reader gets only the newest answer', t =>
  withNode(t, plain, async (node, world) => {
    const next = reader(node.watch('totals', 'of', { id: 'c-1' }))
    t.match(await next(), { answer: 0, isChanged: true })
    for (let count = 0; count < 5; count += 1) {
      await add(node, 'c-1')
      await world.advance(200)
    }
    t.match(await next(), { answer: 5, isChanged: true })
  }),
)

t.test('identical watches share one run, which has a minimum interval and stops with the last watch', t => {
  let runs = 0
  const counted = (db, parameters) => {
    runs += 1
    return totalOf(db, parameters)
  }
  return withNode(
    t,
    () => totals({ counted }),
    async (node, world) => {
      const stop = new AbortController()
      const all = Array.from({ length: 20 }, (_, index) => {
        const parameters = index % 2 === 0 ? { id: 'c-1', page: 1 } : { page: 1, id: 'c-1' }
        return record(node.watch('totals', 'counted', parameters, { signal: stop.signal }))
      })
      await world.advance(5000)
      t.equal(runs, 1)
      const startedMs = world.clock.now()
      for (let count = 0; count < 50; count += 1) {
        await add(node, 'c-1')
        await world.advance(15)
      }
      await world.advance(200)
      t.ok(runs > 3 && runs <= 2 + (world.clock.now() - startedMs) / watchLimits.intervalMs, `${runs} runs`)
      t.ok(all.every(({ answers }) => answers.at(-1) === 50))
      for await (const { answer } of node.watch('totals', 'counted', { id: 'c-1' })) if (answer === 50) break
      stop.abort()
      const before = runs
      await add(node, 'c-1')
      await world.advance(1000)
      t.equal(runs, before, 'neither an aborted watch nor one that was left with break runs again')
    },
  )
})

t.test('slow watches use at most their share of the thread, and each answer matches its token', t => {
  let busyMs = 0
  const slowly = (world: World) => async (db, parameters) => {
    await world.advance(50)
    busyMs += 50
    return totalOf(db, parameters)
  }
  return withNode(
    t,
    world => totals({ slow: slowly(world) }),
    async (node, world) => {
      const all = Array.from({ length: 10 }, (_, page) =>
        record(node.watch('totals', 'slow', { id: 'c-1', page })),
      )
      const startedMs = world.clock.now()
      const tokens: string[] = []
      for (let count = 0; count < 60; count += 1) {
        const { token } = await add(node, 'c-1')
        tokens.push(token)
        // This fails if the watches keep the query from handling events.
        await node.query('totals', 'of', { id: 'c-1' }, { after: token, timeoutMs: 100 })
        await world.advance(30)
      }
      const share = busyMs / (world.clock.now() - startedMs)
      t.ok(share > 0.3 && share < watchLimits.threadShare + 0.05, `the share is ${share}`)
      await world.advance(2500)
      t.ok(all.every(({ answers }) => answers.at(-1) === 60))
      const updates = all.flatMap(seen => seen.updates)
      t.same(
        updates.map(({ answer }) => answer),
        updates.map(({ token }) => tokens.filter(own => coversToken(token, own)).length),
      )
    },
  )
})

t.test('bad watches fail clearly, and do not affect other watches', t => {
  const fragile = (db, parameters) => {
    if (totalOf(db, parameters) > 0) throw new Error('too much')
  }
  const large = () => 'x'.repeat(watchLimits.answerBytesMax)
  return withNode(
    t,
    () => totals({ fragile, large }),
    async (node, world) => {
      const first = (...input) => reader(node.watch(...input))()
      const healthy = record(node.watch('totals', 'of', { id: 'c-1' }))
      const failing = record(node.watch('totals', 'fragile', { id: 'c-1' }))
      await t.rejects(first('total', 'of', {}), { code: 'UNKNOWN_QUERY', message: /did you mean totals/ })
      await t.rejects(first('totals', 'off', {}), { code: 'UNKNOWN_QUESTION', message: /did you mean of/ })
      await t.rejects(first('totals', 'large', {}), { code: 'QUERY_FAILED', message: /Watch a smaller part/ })
      await t.rejects(first('totals', 'of', []), { code: 'INVALID_ARGUMENT', message: /must be an object/ })
      await t.rejects(first('totals', 'of', { id: 1n }), { code: 'INVALID_ARGUMENT' })
      await t.rejects(first('totals', 'of', { id: 'x'.repeat(5000) }), { message: /allowed: 4096/ })
      await t.rejects(first('totals', 'of', {}, { after: '9:1' }), { code: 'INVALID_ARGUMENT' })
      await t.rejects(first('totals', 'of', {}, { timeoutMs: 0 }), { code: 'NON_POSITIVE_ARGUMENT' })
      await t.rejects(first('totals', 'of', { id: 'c-1' }, { after: '1:999', timeoutMs: 300 }), {
        code: 'QUERY_LAGGING',
        message: /has not seen 1:999 within 300 ms/,
      })
      await add(node, 'c-1')
      await world.advance(500)
      t.match(failing, {
        answers: [null],
        error: { code: 'QUERY_FAILED', message: /fragile threw: too much/ },
      })
      t.match(healthy, { answers: [0, 1], isOver: false })
    },
  )
})

t.test('an answer that never returns ends only its own watch', t => {
  const hanging = (db, parameters) => (totalOf(db, parameters) > 0 ? new Promise(() => {}) : 0)
  return withNode(
    t,
    () => totals({ hanging }),
    async (node, world) => {
      const stuck = record(node.watch('totals', 'hanging', { id: 'c-1' }))
      const healthy = record(node.watch('totals', 'of', { id: 'c-1' }))
      await world.advance(500)
      await add(node, 'c-1')
      await world.until(() => healthy.answers.length === 2 || healthy.isOver, 'the other watch continues')
      t.match(stuck.error, { code: 'QUERY_FAILED', message: /watched question did not return/ })
      t.match(healthy, { answers: [0, 1], isOver: false })
    },
  )
})

t.test('a watch ends when its query stops', t => {
  const handle = () => {
    throw new Error('broken')
  }
  return withNode(
    t,
    () => totals({}, { onError: 'stop', handle, filter: { aggregateTypes: ['counter'] } }),
    async (node, world) => {
      const seen = record(node.watch('totals', 'of', { id: 'c-1' }))
      await world.advance(500)
      await add(node, 'c-1')
      await world.advance(500)
      t.match(seen, { answers: [0], error: { code: 'QUERY_FAILED', message: /stopped/ } })
    },
  )
})

t.test('a watch continues across a rebuild, without an older answer', t => {
  const folder = directoryOf(t)
  return onVirtualTime(t, async world => {
    const options = { aggregates: [counter], queries: [totals()], partitions: 2 }
    const node = await world.start('a', options, {}, ports => ({
      openDirectory: async request => ({ ...(await ports.openDirectory(request)), path: folder }),
    }))
    const seen = record(node.watch('totals', 'of', { id: 'c-1' }))
    for (let count = 0; count < 10; count += 1) {
      await add(node, 'c-1')
      if (count === 5) await node.queries.rebuild('totals')
      await world.advance(150)
    }
    t.match(world.logs.join('\n'), /the read model was rebuilt/)
    t.same(seen.answers.slice(-10), [1, 2, 3, 4, 5, 6, 7, 8, 9, 10])
    t.notOk(seen.isOver)
  })
})

t.test('the test cluster runs its clock until a watch has its update', async t => {
  await using cluster = await createTestCluster({ aggregates: [counter], queries: [totals()] })
  const [node] = cluster.nodes
  const next = reader(node.watch('totals', 'of', { id: 'c-1' }, { after: 'now' }))
  t.match(await next(), { answer: 0 })
  for (const total of [1, 2]) {
    await add(node, 'c-1')
    t.match(await next(), { answer: total })
  }
  for (const id of ['c-2', 'c-3']) {
    const { token } = await add(node, id)
    t.ok(coversToken((await next()).token, token))
  }
  const late = reader(node.watch('totals', 'of', { id: 'c-1' }, { after: '1:999' }))
  await t.rejects(late(), { code: 'QUERY_LAGGING' })
})

/** Its answer is the time at which it began. */
const clockQuery = (runs: number[], takesMs: number) => (world: World) => ({
  ...totals(),
  answer: {
    async now() {
      const nowMs = world.clock.now()
      runs.push(nowMs)
      await world.advance(takesMs)
      return nowMs
    },
  },
})

t.test('new watches get an answer that is at most a second old, and share its run', t => {
  const runs: number[] = []
  return withNode(t, clockQuery(runs, 0), async (node, world) => {
    const open = () => record(node.watch('totals', 'now', {}))
    await world.advance(5000)
    const first = open()
    await world.advance(900)
    const soon = open()
    await world.advance(200)
    t.same([runs.length, soon.answers], [1, runs], 'a recent answer is shared')
    const late = Array.from({ length: 1000 }, open)
    await world.advance(5000)
    t.equal(runs.length, 2)
    t.same(new Set(late.flatMap(({ answers }) => answers)), new Set([runs[1]]))
    t.same(first.answers, runs, 'the open watch gets the newer answer too')
  })
})

t.test('a new watch does not take the result of a slow run that began long before it', t => {
  const runs: number[] = []
  return withNode(t, clockQuery(runs, 2000), async (node, world) => {
    await world.advance(5000)
    const first = record(node.watch('totals', 'now', {}))
    await world.advance(1500)
    const late = record(node.watch('totals', 'now', {}))
    await world.advance(9000)
    t.same([runs.length, first.answers, late.answers], [2, runs, [runs[1]]])
  })
})

t.test('one late change does not delay the later ones of a steady stream', t =>
  withNode(t, plain, async (node, world) => {
    const seen = record(node.watch('totals', 'of', { id: 'c-1' }))
    await world.advance(1000)
    const startedMs = world.clock.now()
    for (const [before, atMs] of [0, 100, 245, 300, 400, 500].entries()) {
      await world.advance(startedMs + atMs - world.clock.now())
      await add(node, 'c-1')
      await world.advance(25)
      t.equal(seen.answers.at(-1), before + 1, `the change at ${atMs} ms`)
    }
  }),
)
