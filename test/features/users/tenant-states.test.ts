// Which reads the conditions of grants cause, against a scripted leader. `members.slow.ts` uses whole nodes.
import t from 'tap'
import { checkConditions } from '../../../src/features/users/members/check-conditions.ts'
import { createTenantStates, stateTimes } from '../../../src/features/users/members/tenant-states.ts'
import { pause } from '../../../src/time/waiting.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'

const { recentMs, patienceMs, reloadMs, usableMs } = stateTimes
const acme = { type: 'org', id: 'acme' }

/** The state of `acme` lists its members. Other tenants cannot be read. */
function start() {
  const clock = createManualClock()
  const leader = { state: ['ann'], sequence: 1, delayMs: 0, definition: {}, failing: [] }
  const steps = []
  async function ask(method, { id }) {
    steps.push(method)
    const answer = { ...leader }
    if (leader.delayMs > 0) await pause(clock, leader.delayMs)
    if (id !== 'acme' || leader.failing.includes(method)) throw new Error('no leader')
    return answer
  }
  const states = createTenantStates(clock, {
    load: tenant => ask('load', tenant),
    sequenceOf: async tenant => (await ask('sequenceOf', tenant)).sequence,
    definitionOf: () => leader.definition,
    onForgotten: forget => Object.assign(leader, { forget }),
  })
  /** Resolves with the steps that the call has caused, and its result. */
  async function enter(user, { isOptional = false, ids = ['acme'], holds = all => all.includes(user) } = {}) {
    try {
      const rights = await checkConditions({
        candidates: ids.map(id => ({ permission: id, conditions: [{ type: 'org', id, holds }] })),
        states,
        isOptional,
        evaluate: (condition, state) => condition.holds(state),
        onRead: () => steps.push('charge'),
        onConditionFailed: error => steps.push(error.message),
      })
      steps.push(rights.length > 0 ? 'in' : 'out')
    } catch (error) {
      steps.push(error.code)
    }
    return steps.splice(0).join(' ')
  }
  return { clock, leader, states, enter }
}

t.test('a cached state is used, confirmed or replaced, depending on its age and on the leader', async t => {
  const down = { failing: ['load', 'sequenceOf'] }
  for (const [name, ageMs, changes, expected] of [
    ['recent', recentMs - 1, {}, 'in'],
    ['unchanged', recentMs, {}, 'sequenceOf in'],
    ['changed', recentMs, { sequence: 2 }, 'sequenceOf load in'],
    ['due for a reload', reloadMs, {}, 'load in'],
    ['built by other code', recentMs, { definition: {} }, 'load in'],
    ['without the member', recentMs, { sequence: 2, state: [] }, 'sequenceOf load charge sequenceOf out'],
    ['ended', reloadMs, { hasEnded: true }, 'load charge load out'],
    ['without events', reloadMs, { sequence: 0 }, 'load charge load out'],
    ['outdated', recentMs, { sequence: 2, failing: ['load'] }, 'sequenceOf load charge load UNAVAILABLE'],
    ['unconfirmed', usableMs - 1, down, 'load in'],
    ['unconfirmed for too long', usableMs, down, 'charge load UNAVAILABLE'],
  ]) {
    const { clock, leader, enter } = start()
    await enter('ann')
    Object.assign(leader, changes)
    await clock.advance(ageMs)
    t.equal(await enter('ann'), expected, name)
  }
})

t.test('a confirmation renews a state, and either clock ages it', async t => {
  const { clock, enter } = start()
  const startMs = clock.wallTime()
  await enter('ann')
  clock.wallTime = () => startMs + recentMs
  t.same([await enter('ann'), await enter('ann')], ['sequenceOf in', 'in'], 'the machine was suspended')
  await clock.advance(recentMs)
  t.equal(await enter('ann'), 'sequenceOf in', 'the wall clock was set back')
})

t.test('a recent state refuses only an optional permission', async t => {
  const { enter } = start()
  t.equal(await enter('bob', { isOptional: true }), 'charge load out')
  t.equal(await enter('bob', { isOptional: true }), 'out')
  t.equal(await enter('bob'), 'charge sequenceOf out')
})

t.test('one grant that holds is enough, and a condition that throws is reported', async t => {
  const ids = ['acme', 'acme', 'globex']
  t.equal(await start().enter('ann', { ids }), 'charge load charge load in')
  t.equal(await start().enter('bob', { ids }), 'charge load charge load UNAVAILABLE')
  t.match(await start().enter('ann', { holds: all => all.missing.field }), /^charge load Cannot read.* out$/)
})

t.test('members share one confirmation, and wait only briefly for a slow leader', async t => {
  const { clock, leader, states, enter } = start()
  await enter('ann')
  await clock.advance(recentMs)
  leader.delayMs = 2 * patienceMs
  const results = []
  for (let n = 0; n < 2; n += 1) void enter('ann').then(result => results.push(result))
  await clock.advance(patienceMs - 1)
  t.same(results, [])
  await clock.advance(1)
  t.same(results, ['sequenceOf in', 'in'])
  await clock.advance(patienceMs)
  t.equal(states.isReading(acme), false)
})

t.test('calls during a read share the next read, and are not charged for it', async t => {
  const { clock, leader, states, enter } = start()
  leader.delayMs = 10
  const results = Promise.all([enter('bob'), enter('bob'), enter('bob')])
  await clock.advance(10)
  t.equal(states.isReading(acme), true)
  await clock.advance(10)
  t.same((await results).join(' ').match(/charge|load|sequenceOf/g), ['charge', 'load', 'sequenceOf'])
})

t.test('an erasure discards the cached states, and those that are being loaded', async t => {
  const { leader, enter } = start()
  await enter('ann')
  leader.forget()
  const during = enter('ann')
  leader.forget()
  t.same([await during, await enter('ann'), await enter('ann')], ['charge load in', 'charge load in', 'in'])
})
