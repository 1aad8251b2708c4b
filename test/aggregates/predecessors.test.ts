import t from 'tap'
import { createPredecessors } from '../../src/aggregates/predecessors.ts'
import { createManualClock } from '../mesh/manual-clock.ts'

function setUp() {
  const clock = createManualClock()
  const predecessors = createPredecessors({ clock, proposals: { find: () => undefined } })
  const leadership = { journal: { eventsOf: () => [] } }
  const instance = (id: string) => ({ key: { type: 'glyn.process.saga', id } })
  /** Returns undefined if the command may be decided at once. */
  function waitOf(actor, follows: string) {
    try {
      predecessors.require(leadership, actor, { follows })
      return undefined
    } catch (again) {
      return again.until
    }
  }
  return { clock, predecessors, instance, waitOf }
}

t.test('decisions without events are remembered for their actor, up to a limit for all actors', async t => {
  const { predecessors, instance, waitOf } = setUp()
  const [ann, bob] = [instance('ann'), instance('bob')]
  const decideOthers = (count: number) => {
    for (let at = 0; at < count; at += 1) predecessors.decided(bob, `other-${at}`, false)
  }
  decideOthers(9000)
  predecessors.decided(ann, 'first', false)
  decideOthers(9000)
  t.equal(waitOf(ann, 'first'), undefined)
  t.ok(waitOf(instance('ann'), 'first'), 'an actor that was loaded again may decide otherwise')
  decideOthers(20_000)
  t.ok(waitOf(ann, 'first'))
})

t.test('no command keeps waiting for a predecessor that another has given up on', async t => {
  const { clock, instance, waitOf } = setUp()
  const ann = instance('ann')
  const codes = []
  const wait = () => waitOf(ann, 'missing')().catch(({ code }) => codes.push(code))
  void wait()
  await clock.advance(700)
  void wait()
  await clock.advance(100)
  t.same(codes, ['SEQUENCE_CONFLICT', 'SEQUENCE_CONFLICT'])
})
