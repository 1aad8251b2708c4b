// However many streams one change wakes, a turn of the event loop serves only a few of them.
import t from 'tap'
import { ofVisitor } from '../../../src/api/access/users-api.ts'
import { counter } from '../../support/counter.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { add, totalOf, totals } from './totals.ts'

const crowd = 600
const perTurnMax = 150

const answers = {
  large: (db, parameters) => `${totalOf(db, parameters)}`.padEnd(300_000),
  brittle: (db, parameters) => (totalOf(db, parameters) < 2 ? 0 : JSON.parse('{')),
}
const watching =
  (question, id = 'c-1', options = {}) =>
  node =>
    node.watchJson('totals', question, { id }, options)
const subscribing = options => node => node.subscribe({ from: 'now', ...options })

/** Opens the streams, and returns a log of their items and errors, with the turn of the event loop in which each arrived. */
async function withCrowd(world, open) {
  const node = await world.start('a', { aggregates: [counter], queries: [totals(answers)], partitions: 1 })
  await add(node, 'c-1')
  await world.advance(2000)
  const log = []
  let turn = 0
  function note(stream, item) {
    if (log.at(-1)?.turn !== turn) world.clock.soon(() => (turn += 1))
    log.push({ turn, stream, item })
  }
  async function follow(stream, items) {
    try {
      for await (const item of items) note(stream, item)
    } catch (error) {
      note(stream, error)
    }
  }
  for (let stream = 0; stream < crowd; stream += 1) void follow(stream, open(node))
  return { node, log, follow }
}

const mostPerTurn = log =>
  Math.max(
    ...Map.groupBy(log, ({ turn }) => turn)
      .values()
      .map(all => all.length),
  )

for (const [name, open, expected, limit = perTurnMax] of [
  ['a changed answer', watching('of'), { json: '2' }],
  ['a large answer', watching('large'), { json: /^"2 / }, perTurnMax / 8],
  ['a new token', watching('of', 'c-2'), { json: '0', isChanged: false }],
  ['a failure', watching('brittle'), { code: 'QUERY_FAILED' }],
  ['an event', subscribing({}), { sequence: 2 }],
  [
    'an event of one aggregate',
    subscribing({ filter: { aggregateTypes: ['counter'], aggregateId: 'c-1' } }),
    { sequence: 2 },
  ],
])
  t.test(`${name} reaches every stream, a few in each turn`, t =>
    onVirtualTime(t, async world => {
      const { node, log } = await withCrowd(world, open)
      await world.advance(2000)
      log.length = 0
      await add(node, 'c-1')
      await world.advance(2000)
      t.strictSame([log.length, new Set(log.map(({ stream }) => stream)).size], [crowd, crowd])
      t.match(log.at(-1).item, expected)
      t.ok(mostPerTurn(log) <= limit, `${mostPerTurn(log)} in one turn`)
    }),
  )

t.test('a watch does not wait until a crowd of visitors has been served', t =>
  onVirtualTime(t, async world => {
    const { node, log, follow } = await withCrowd(world, watching('of', 'c-1', { [ofVisitor]: true }))
    void follow('user', watching('of')(node))
    await world.advance(2000)
    log.length = 0
    await add(node, 'c-1')
    await world.advance(2000)
    const visitorsAfter = log.length - 1 - log.findIndex(({ stream }) => stream === 'user')
    t.equal(log.length, crowd + 1)
    t.ok(visitorsAfter > 0, `${visitorsAfter} visitors were served later`)
  }),
)
