// Replicas that lack much are copied to in pieces: one at a time for each node, with a pause after each, and nobody is held up by who is stuck.
import t from 'tap'
import { GlynError } from '../../src/core/errors.ts'
import type { Copy, Raft, RaftStatus } from '../../src/raft/raft.ts'
import { createPacedCopies } from '../../src/replication/paced-copies.ts'
import type { RaftGroup } from '../../src/replication/raft-groups.ts'
import { createManualClock } from '../mesh/manual-clock.ts'

function setting(pauseRatio = 1) {
  const clock = createManualClock()
  /** `<partition> to <node> at <time>`. */
  const sent: string[] = []
  const paces = createPacedCopies({
    clock,
    pace: { pauseRatio: () => pauseRatio },
    guard: action => action(),
    schedule: () => {},
  })

  const givenAway: string[] = []

  /** A group whose leader copies to these, each of whom lacks so many entries. */
  function group(partition: number, to: Readonly<Record<string, number>>, isDamaged = false) {
    const copies = new Map<string, Copy>(
      Object.entries(to).map(([id, entriesLeft]) => [id, { to: id, entriesLeft, isInFlight: false }]),
    )
    const raft: Partial<Raft> = {
      get isCopying() {
        return copies.size > 0
      },
      copies: () => [...copies.values()],
      status: () =>
        ({
          transferTarget: null,
          progress: [
            { id: 'b/s', voter: true, active: true, caughtUp: false, match: 3 },
            { id: 'd/s', voter: true, active: true, caughtUp: true, match: 300 },
          ],
        }) as unknown as RaftStatus,
      transferLeadership: id => givenAway.push(`${partition} to ${id[0]} at ${clock.now()}`) > 0,
      sendCopy(id, bytesMax) {
        const copy = copies.get(id)
        if (copy === undefined) throw new Error(`nothing is copied to ${id}`)
        if (isDamaged) throw new GlynError('STORE_CORRUPT', 'a block is damaged')
        copies.set(id, { ...copy, isInFlight: true })
        sent.push(`${partition} to ${id[0]} at ${clock.now()}${bytesMax > 200_000 ? ', much' : ''}`)
      },
    }
    const made = { partition, raft: raft as Raft } as Partial<RaftGroup> as RaftGroup
    return {
      follow: () => paces.follow(made),
      /** It has answered, and lacks so much now. */
      answer(id: string, entriesLeft: number) {
        if (entriesLeft === 0) copies.delete(id)
        else copies.set(id, { to: id, entriesLeft, isInFlight: false })
        paces.follow(made)
      },
    }
  }
  return { clock, sent, givenAway, group, paces }
}

t.test('a node gets one piece at a time, one partition after the other, and pauses between', async t => {
  const { clock, sent, group } = setting()
  const [one, two] = [group(1, { 'b/s': 300, 'c/s': 300 }), group(2, { 'b/s': 300 })]
  one.follow()
  two.follow()
  await clock.advance(30)
  t.same(sent.splice(0), ['1 to b at 0', '1 to c at 0'], 'to each node one')
  one.answer('b/s', 200)
  await clock.advance(29)
  t.same(sent, [], 'the pause is as long as the piece took')
  await clock.advance(1)
  t.same(sent.splice(0), ['1 to b at 60'], 'the first partition is finished first')
  one.answer('b/s', 0)
  await clock.advance(100)
  t.same(sent.splice(0), ['2 to b at 60'])
  two.answer('b/s', 0)
  await clock.advance(10_000)
  t.ok(
    sent.every(text => text.startsWith('1 to c')),
    'nothing goes to who has everything',
  )
})

t.test('a node without commands sends the next chunk at once', async t => {
  const { clock, sent, group } = setting(0)
  const one = group(1, { 'b/s': 300 })
  one.follow()
  await clock.advance(30)
  one.answer('b/s', 200)
  await clock.advance(0)
  t.same(sent, ['1 to b at 0', '1 to b at 30'])
})

t.test('the log of the controller comes first: a node cannot start without it', async t => {
  const { clock, sent, group } = setting()
  const [one, controller] = [group(1, { 'b/s': 300 }), group(0, { 'b/s': 300 })]
  one.follow()
  await clock.advance(10)
  controller.follow()
  one.answer('b/s', 200)
  await clock.advance(10)
  t.same(sent, ['1 to b at 0', '0 to b at 20'])
})

t.test('who falls behind gets more, without pauses', async t => {
  const { clock, sent, group } = setting()
  const one = group(1, { 'b/s': 300 })
  one.follow()
  await clock.advance(50)
  one.answer('b/s', 310)
  await clock.advance(0)
  t.same(sent, ['1 to b at 0', '1 to b at 50, much'])
  await clock.advance(50)
  one.answer('b/s', 200)
  await clock.advance(49)
  t.equal(sent.length, 2, 'it gains again')
  await clock.advance(1)
  t.equal(sent[2], '1 to b at 150')
})

t.test('a partition whose replica does not answer holds up no other one', async t => {
  const { clock, sent, group } = setting()
  const [one, two] = [group(1, { 'b/s': 300 }), group(2, { 'b/s': 300 })]
  one.follow()
  two.follow()
  await clock.advance(1999)
  t.same(sent, ['1 to b at 0'])
  await clock.advance(1)
  t.same(sent, ['1 to b at 0', '2 to b at 2000'])
  one.answer('b/s', 200)
  two.answer('b/s', 200)
  await clock.advance(100)
  t.equal(sent.length, 3, 'both go on')
})

t.test('what is damaged here is copied by another leader, and holds up no other partition', async t => {
  const { clock, sent, givenAway, group } = setting()
  const [damaged, sound] = [group(1, { 'b/s': 300 }, true), group(2, { 'b/s': 300 })]
  damaged.follow()
  sound.follow()
  await clock.advance(1)
  t.same(sent, ['2 to b at 0'])
  t.same(givenAway, ['1 to d at 0'])
  sound.answer('b/s', 0)
  await clock.advance(2000)
  t.equal(givenAway.length, 2, 'nobody took it: it is tried again')
  await clock.advance(2000)
  t.equal(givenAway.length, 3)
})
