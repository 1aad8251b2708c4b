// A node without a copy answers questions and watches through the nodes that have one.
import t from 'tap'
import { createCopyRevisions } from '../../../src/features/placed-queries/copy-revisions.ts'
import { defineHandler } from '../../../src/index.ts'
import { queryLimits } from '../../../src/readers/query/query-limits.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { add, record } from '../live-queries/totals.ts'
import { placedCluster } from './placed-cluster.ts'

t.test('a forwarded question has the position tokens and the errors of a local one', t =>
  onVirtualTime(t, async world => {
    const cluster = placedCluster(world, { copies: 1 })
    const { holders, others } = await cluster.startAll('a', 'b', 'c')
    const other = cluster.node(others[0])
    const ask = options => other.query('totals', 'of', { id: 'c-1' }, options)
    t.equal(await other.query('totals', 'slow', {}), holders[0], 'a slow answer is awaited')
    await t.rejects(other.query('totals', 'off', {}), { code: 'UNKNOWN_QUESTION', message: /allowed: .*of/ })
    await t.rejects(other.query('total', 'of', {}), {
      code: 'UNKNOWN_QUERY',
      details: { allowed: ['totals'] },
    })
    await t.rejects(other.query('totals', 'of', { id: 1n }), {
      code: 'INVALID_ARGUMENT',
      message: /not JSON/,
    })
    await cluster.node(holders[0]).queries.pause('totals')
    const { token } = await add(other, 'c-1', 5)
    t.equal(await ask(), 0)
    await t.rejects(ask({ after: token, timeoutMs: 700 }), {
      code: 'QUERY_LAGGING',
      message: /within 700 ms; it is paused/,
    })
    const controller = new AbortController()
    const aborted = ask({ after: token, signal: controller.signal })
    controller.abort(new Error('no longer needed'))
    await t.rejects(aborted, { message: 'no longer needed' })
    const waiting = [ask({ after: token }), ask({ after: 'now' })]
    await world.advance(2000)
    await cluster.node(holders[0]).queries.resume('totals')
    t.same(await Promise.all(waiting), [5, 5])
  }),
)

t.test('huge parameters are refused before they are encoded, with and without a copy', t =>
  onVirtualTime(t, async world => {
    const cluster = placedCluster(world, { copies: 1 })
    const { holders, others } = await cluster.startAll('a', 'b', 'c')
    // Their JSON would have a gigabyte.
    const parameters = { ids: Array(1000).fill('x'.repeat(2 ** 20)) }
    const refusal = { code: 'MESSAGE_TOO_LARGE', message: /^the question has more than 4194304 bytes/ }
    for (const node of [holders[0], others[0]].map(peerId => cluster.node(peerId))) {
      await t.rejects(node.query('totals', 'of', parameters), refusal)
      await t.rejects(node.watch('totals', 'of', parameters)[Symbol.asyncIterator]().next(), refusal)
    }
  }),
)

t.test('abandoned questions do not occupy the copy', t =>
  onVirtualTime(t, async world => {
    const cluster = placedCluster(world, { copies: 1 })
    const { holders, others } = await cluster.startAll('a', 'b', 'c')
    const other = cluster.node(others[0])
    await cluster.node(holders[0]).queries.pause('totals')
    const { token: after } = await add(other, 'c-1')
    const controllers = Array.from({ length: queryLimits.asksMax }, () => new AbortController())
    const waiting = Promise.allSettled(
      controllers.map(({ signal }) => other.query('totals', 'node', {}, { after, signal })),
    )
    await world.advance(200)
    await t.rejects(other.query('totals', 'node', {}), { code: 'OVERLOADED' })
    for (const controller of controllers) controller.abort()
    await waiting
    await world.advance(200)
    t.equal(await other.query('totals', 'node', {}), holders[0])
  }),
)

t.test('a node that lacks the query forwards its questions, too', t =>
  onVirtualTime(t, async world => {
    const cluster = placedCluster(world)
    await cluster.startAll('a', 'b', 'c')
    const bare = await cluster.start('d', { queries: [] })
    const { token } = await add(bare, 'c-1', 5)
    t.equal(await bare.query('totals', 'of', { id: 'c-1' }, { after: token }), 5)
  }),
)

for (const [what, fail, withinMs] of [
  ['is paused', (_, node) => node.queries.pause('totals'), 100],
  ['is killed', (world, node) => world.kill(node.peerId), 100],
  [
    'hangs',
    (world, node) => world.nodes().map(({ peerId }) => world.network.mute(node.peerId, peerId)),
    2000,
  ],
])
  t.test(`questions and watches move to the other copy when theirs ${what}`, t =>
    onVirtualTime(t, async world => {
      const cluster = placedCluster(world)
      const { holders, others } = await cluster.startAll('a', 'b', 'c')
      const other = cluster.node(others[0])
      const seen = record(other.watch('totals', 'of', { id: 'c-1' }))
      await add(other, 'c-1')
      await world.until(() => seen.answers.at(-1) === 1, 'the first change', { withinMs: 500, everyMs: 50 })
      const first = await other.query('totals', 'node', {})
      await fail(world, cluster.node(first))
      const second = await other.query('totals', 'node', {}, { timeoutMs: withinMs })
      t.same([first, second].sort(), holders)
      await add(other, 'c-1')
      await world.until(() => seen.answers.at(-1) === 2, 'the second change', { withinMs: 5000 })
      t.same([seen.answers.slice(-2), seen.error], [[1, 2], undefined])
    }),
  )

t.test('without a copy, questions say why, and a watch survives the rebuild on its own node', t =>
  onVirtualTime(t, async world => {
    const cluster = placedCluster(world, { copies: 1 }, { replaceAfterMs: 15_000 })
    const { holders, others } = await cluster.startAll('a', 'b', 'c')
    const other = cluster.node(others[0])
    await add(other, 'c-1')
    const watches = others.map(name =>
      record(cluster.node(name).watch('totals', 'of', { id: 'c-1' }, { after: 'now' })),
    )
    await world.advance(1000)
    world.kill(holders[0])
    await t.rejects(other.query('totals', 'node', {}, { timeoutMs: 6000 }), {
      code: 'UNAVAILABLE',
      message: new RegExp(`no copy of query totals answered within 6000 ms \\(${holders[0]}: `),
    })
    t.match((await other.status()).problems.join(), 'query totals cannot answer')
    t.match(await other.queries.list(), [{ state: 'retrying', copies: { answeredBy: null } }])
    await add(other, 'c-1')
    await world.until(() => watches.every(({ answers }) => answers.at(-1) === 2), 'the watches continue')
    t.same(
      watches.map(({ answers }) => answers),
      [
        [1, 2],
        [1, 2],
      ],
    )
  }),
)

t.test('a new watch is not older than an answer that its node has already given', t =>
  onVirtualTime(t, async world => {
    const cluster = placedCluster(world, { copies: 1 })
    const { others } = await cluster.startAll('a', 'b', 'c')
    const other = cluster.node(others[0])
    // The polls of the copy never return, so only a forwarded answer can outdate the watch's last one.
    const { rpc } = world.partsOf(others[0])
    const { request } = rpc
    let polls = 0
    rpc.request = (peerId, method, ...rest) => {
      if (method !== 'queries.await-change') return request(peerId, method, ...rest)
      polls += 1
      return new Promise(() => {})
    }
    record(other.watch('totals', 'of', { id: 'c-1' }))
    await world.until(() => polls > 0, 'the watch polls the copy')
    for (let total = 1; total <= 20; total += 1) {
      const { token } = await add(other, 'c-1')
      await other.query('totals', 'of', { id: 'c-1' }, { after: token })
      if (total % 4 !== 0) continue
      for await (const { answer } of other.watch('totals', 'of', { id: 'c-1' })) {
        t.equal(answer, total)
        break
      }
    }
  }),
)

t.test('a forwarded answer outdates the watches even if the poll of the copy is late', t =>
  onVirtualTime(t, async ({ clock }) => {
    const members = { method: () => ({ on: () => new Promise(() => {}) }) }
    const closed = new AbortController().signal
    const revisions = createCopyRevisions({ clock, members }, { notify() {}, closed })
    revisions.observe('totals', { peerId: 'b', revision: 'ready 1' })
    const before = revisions.follow('totals')
    revisions.observe('totals', { peerId: 'b', revision: 'ready 1' })
    t.equal(revisions.follow('totals'), before)
    revisions.observe('totals', { peerId: 'b', revision: 'ready 2' })
    t.not(revisions.follow('totals'), before)
  }),
)

t.test('a handler reads a copy on another node, unless that copy has parked entries', t =>
  onVirtualTime(t, async world => {
    const results = new Map()
    const reading = (node: string) =>
      defineHandler({
        name: 'reads',
        async handle({ aggregate: { id } }, { query }) {
          results.set(id, {
            node,
            answer: await query('totals', 'of', { id }).catch(({ message }) => message),
          })
        },
      })
    const cluster = placedCluster(world, { copies: 1, onError: 'park', attempts: 1 })
    const q = { role: 'query', queries: [cluster.queryOn('q')] }
    const a = await cluster.start('a', { handlers: [reading('a')], queries: [] })
    await cluster.start('q', q)
    await cluster.settled()
    await add(a, 'c-1', 5)
    await world.until(() => results.size === 1, 'the first read')
    cluster.broken.add('q')
    await add(a, 'c-2', 5)
    await world.until(() => results.size === 2, 'the second read')
    t.match(
      [...results.values()],
      [
        { node: 'a', answer: 5 },
        { node: 'a', answer: /has parked entries/ },
      ],
    )
  }),
)

t.test('a copy that changes all the time is polled twenty times a second', t =>
  onVirtualTime(t, async ({ clock, advance }) => {
    let polls = 0
    const members = { method: () => ({ on: () => advance(1).then(() => `ready ${++polls}`) }) }
    const closed = new AbortController().signal
    const revisions = createCopyRevisions(
      { clock, members },
      { notify: () => revisions.follow('totals'), closed },
    )
    revisions.observe('totals', { peerId: 'b', revision: 'ready 0' })
    await advance(1000)
    t.equal(polls, 20)
  }),
)
