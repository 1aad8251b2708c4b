// Which events a reaction reads and receives, also while the file of their aggregate has not loaded.
import t from 'tap'
import { lostEventType, pastIdPrefix } from '../../../src/core/aggregate/system-types.ts'
import { readFilter } from '../../../src/readers/reactions/cursor/read-filter.ts'
import { mayWantKind, waitingForFiles } from '../../../src/readers/reactions/reaction.ts'

const filter = { aggregateTypes: ['order'], eventTypes: ['Paid'] }
const rowOf = fields => ({ aggregateType: 'order', type: 'Settled', commandId: 'c', ...fields })

function setUp() {
  const code = { error: 'order.ts is broken', wanted: 'Paid' }
  const inner = {
    reads: { filter },
    wantsKind: kind => mayWantKind(filter, kind, new Map()),
    laneOf: ({ type }) => (type === code.wanted ? 'lane' : null),
    perform: () => 'performed',
    afterFailure: () => 'skip',
  }
  return {
    code,
    reaction: waitingForFiles(inner, { whyUnread: () => code.error, definitionOf: () => undefined }),
  }
}

for (const [wanted, outcome] of [
  ['Settled', 'performed'],
  ['Paid', undefined],
])
  t.test(
    `an event that may have been renamed waits for the file, and is then ${outcome ?? 'passed'}`,
    async t => {
      const { code, reaction } = setUp()
      const row = rowOf()
      t.strictSame([reaction.wantsKind(row), reaction.laneOf(row)], [true, undefined])
      t.throws(() => reaction.perform(row), /order.ts is broken/)
      t.same([reaction.afterFailure(99, row, false), reaction.afterFailure(1, row, true)], ['again', 'park'])
      Object.assign(code, { error: undefined, wanted })
      t.same([reaction.perform(row), reaction.afterFailure(1, row, false)], [outcome, 'skip'])
    },
  )

t.test('an event does not wait for the file if no rename can change whether it is wanted', async t => {
  const { reaction } = setUp()
  t.equal(reaction.perform(rowOf({ type: 'Paid' })), 'performed')
  for (const fields of [
    { aggregateType: 'user' },
    { type: lostEventType },
    { commandId: `${pastIdPrefix}1` },
  ])
    t.equal(reaction.laneOf(rowOf(fields)), null)
  t.notOk(reaction.wantsKind(rowOf({ aggregateType: 'user' })))
  t.notOk(mayWantKind({}, rowOf({ aggregateType: 'glyn.reactions' }), new Map()))
})

t.test('a read ignores the event types only if it covers an aggregate whose file has not loaded', async t => {
  const broken = name => ({ whyUnread: (type = name) => (type === name ? 'broken' : undefined) })
  t.strictSame(readFilter(filter, broken('order')), { aggregateTypes: ['order'] })
  t.strictSame(readFilter(filter, broken('user')), filter)
  t.strictSame(readFilter({ eventTypes: ['Paid'] }, broken('user')), {})
})
