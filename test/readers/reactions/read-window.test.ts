// The bounds on what a cursor reads ahead, and how it reads.
import t from 'tap'
import { backlogLimits } from '../../../src/readers/reactions/backlogs/backlog-limits.ts'
import { OwnerShares } from '../../../src/readers/reactions/backlogs/owner-shares.ts'
import { ReadWindow } from '../../../src/readers/reactions/cursor/read-window.ts'
import { scriptedCursor } from './scripted-cursor.ts'

const rowOf = (characters = 0) => ({ index: 1, data: 'x'.repeat(characters), metadata: '' })

for (const [what, reaction, add, limit] of [
  ['unfinished events', {}, window => window.open(rowOf()), 1000],
  ['events that a crash would repeat', {}, window => window.countPerformed(), 200],
  ['repeatable events', { isRepeatable: true }, window => window.countPerformed(), 5000],
])
  t.test(`reading stops at ${limit} ${what}`, async t => {
    const window = new ReadWindow(0, reaction)
    let count = 0
    for (; window.hasRoom && count <= limit; count += 1) {
      add(window)
      window.advance(false)
    }
    t.equal(count, limit)
  })

t.test('a released row frees no capacity, because it has taken none', async t => {
  const window = new ReadWindow(0, {})
  window.open(rowOf(2 ** 21))
  window.close(rowOf(1000))
  t.notOk(window.hasRoom)
})

function withTails(limits) {
  const space = { limits: { ...backlogLimits, ...limits }, tailRows: 0 }
  const shares = new OwnerShares(space, 'instance')
  return { space, shares, window: new ReadWindow(0, {}, { shares, mayHaveTails: () => true }) }
}

t.test('an entry is unfinished while one of its rows is', async t => {
  const { window } = withTails({})
  const rows = [1, 1, 2].map(index => ({ ...rowOf(), index }))
  for (const [at, row] of rows.entries()) window.open(row, `owner-${at}`)
  for (const row of rows.slice(1)) window.close(row)
  t.same(window.withoutUnfinished([1, 2]), [2])
})

t.test('a row without an owner takes its space only once, and frees it', async t => {
  const { window, shares } = withTails({ windowRows: 2 })
  const row = rowOf()
  window.open(row)
  t.ok(window.hasRoom)
  window.close(row)
  t.same(shares.positions(), [])
})

t.test('a cursor that ends returns the space of its tails to the node, once', async t => {
  const { window, shares, space } = withTails({ shareRows: { instance: 1 } })
  window.open(rowOf(), 'busy')
  for (const index of [2, 3]) window.leave({ ...rowOf(), index, offset: 0 }, 'busy')
  t.equal(space.tailRows, 2)
  shares.release()
  shares.release()
  t.equal(space.tailRows, 0)
})

t.test('a delivery is taken only if it is new and at most a page', async t => {
  const takes = (throughIndex, rows) =>
    new ReadWindow(5, {}).canReceive({ afterIndex: 0, throughIndex, events: Array(rows) })
  t.same([takes(6, 200), takes(6, 201), takes(5, 1)], [true, false, false])
})

const paid = { eventTypes: ['Paid'] }
for (const [what, reaction, steps] of [
  ['with a filter', { filter: () => paid }, 'background filtered background filtered turn'],
  ['without a filter', {}, 'background all background all turn'],
  ['of timers', { isAwaited: true }, 'awaited all awaited all turn'],
])
  t.test(`a backlog ${what} is paced by either the budget or the event loop`, async t => {
    function readPartition(_partition, { afterIndex, filter, entriesMax }) {
      world.steps.push(filter || entriesMax ? 'filtered' : 'all')
      return { events: [], throughIndex: afterIndex + 150 }
    }
    const environment = { store: { readPartition }, budget: { nextPage: name => world.step(name) } }
    const world = scriptedCursor({ history: 'a- '.repeat(300), reaction, environment })
    world.clock.soon(() => world.steps.push('turn'))
    t.equal((await world.start()).steps.join(' '), `load ${steps}`)
  })
