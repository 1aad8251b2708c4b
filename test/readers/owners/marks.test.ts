// How the cursors treat the marks of earlier leaders and the tails of tenants, at the moments where an event could be lost.
import t from 'tap'
import { backlogLimits } from '../../../src/readers/reactions/backlogs/backlog-limits.ts'
import { runsOf, toRecords } from '../../../src/readers/reactions/backlogs/done-records.ts'
import { KnownMarks } from '../../../src/readers/reactions/backlogs/known-marks.ts'
import { createCursor } from '../../../src/readers/reactions/cursor/cursor.ts'
import { entryOf, scriptedCursor } from '../reactions/scripted-cursor.ts'

function knownMarks(runs, written = {}, reading = {}) {
  const records = [...toRecords({ filter: {}, ...written }, runs)].map((record, at) => [at + 1, record])
  return new KnownMarks(records, { filter: {}, checkpoint: 0, filterFrom: 0, renamed: new Map(), ...reading })
}

/** The cursor honours these marks. It is below the level at which it would write any. */
function withMarks(runs) {
  const environment = { backlogs: { limits: backlogLimits }, store: {} }
  return { marks: { known: knownMarks(runs), writing: { environment, reaction: {} } } }
}

t.test('a record has a fixed form, and many runs take several records', async t => {
  const scope = { filter: { eventTypes: ['Paid'], other: 1 }, backfill: undefined }
  const runs = [
    [0, 4],
    [7, 7],
    [9, 20],
  ]
  t.strictSame([...toRecords(scope, runs)], [{ filter: { eventTypes: ['Paid'] }, runs: [0, 4, 3, 0, 2, 11] }])
  const many = Array.from({ length: 12_000 }, (_, at) => [3 * at, 3 * at + 1])
  const records = [...toRecords(scope, many)]
  t.equal(records.length, 3)
  t.equal(JSON.stringify(records.flatMap(runsOf)), JSON.stringify(many))
})

t.test('before the checkpoint, only the marks of the same backfill count', async t => {
  const doneOf = written =>
    [3, 7].map(index => knownMarks([[0, 9]], written, { checkpoint: 5, backfill: 'a' }).isDone({ index }))
  t.same(doneOf({}), [false, true])
  t.same(doneOf({ backfill: 'b' }), [false, true])
  t.same(doneOf({ backfill: 'a' }), [true, true])
})

t.test('a resumed lane reads its marked events, although the reader has not reached them', async t => {
  const world = scriptedCursor({
    history: 'a b a a c a',
    list: [entryOf('a', { index: 1 })],
    init: withMarks([
      [1, 1],
      [3, 5],
    ]),
  })
  world.hold('read')
  await world.start()
  t.equal(world.calls(), 'a1 a2 a3')
  await world.release('read')
  t.equal(world.calls(), 'a1 a2 a3 b1 a4')
})

t.test('a released aggregate stays on the list until the ordered cursor has passed the marks', async t => {
  const options = { create: createCursor, history: 'a b a a', position: 1, list: [entryOf('a')] }
  const world = scriptedCursor({ ...options, init: withMarks([[3, 4]]) })
  world.hold('read')
  world.fail('read')
  await world.start()
  await world.release('read')
  world.repair('read')
  await world.after(1000)
  t.same(world.calls().split(' ').sort(), ['a1', 'a2', 'a3', 'b1'])
  t.same(world.listed(), [])
})

t.test("a deferred lane does not read into its tenant's tail", async t => {
  const limits = { ...backlogLimits, shareRows: { instance: 1, tenant: 1 } }
  const world = scriptedCursor({
    history: 'a b c a',
    list: [entryOf('t/a', { index: 1 })],
    reaction: { owners: { kind: 'tenant' } },
    environment: { backlogs: { limits, tailRows: 0 } },
  })
  for (const row of world.rows) row.aggregateId = `t/${row.aggregateId}`
  world.hold('t/a1', 't/b1')
  await world.start()
  await world.release('t/a1')
  await world.release('t/b1')
  t.same(world.calls().split(' ').slice(2), ['t/c1', 't/a2'])
  t.equal(world.position, 4)
})
