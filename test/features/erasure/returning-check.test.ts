// A build that began before its node left the cluster may hold a person whom the serving version has never read.
import t from 'tap'
import { encodeJson } from '../../../src/core/json/json.ts'
import { ReturningCheck } from '../../../src/readers/query/host/returning-check.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'

const versionWith = (...keys: string[]) => ({
  isOpen: () => true,
  reports: { hasNext: false },
  ask: async () => encodeJson(keys),
})

t.test('a version that takes over is checked too, and so is a rebuild that resumes its file', async t => {
  const clock = createManualClock()
  const query = { serving: versionWith(), isChanging: true, isDone: false }
  const check = new ReturningCheck({
    clock,
    isReturning: () => !query.isDone,
    serving: () => query.serving,
    isChanging: () => query.isChanging,
    isBlocked: () => false,
    onDecided() {},
    onDone() {
      query.isDone = true
    },
  })
  async function takeOver(version): Promise<string | null> {
    query.serving = version
    t.not(check.reason(), null, 'no question slips in before the check')
    check.notice()
    await clock.advance(1)
    return check.reason()
  }
  t.same([await takeOver(query.serving), query.isDone], [null, false])
  query.isChanging = false
  t.match(await takeOver(versionWith('ann')), /^it holds personal data/)
  const [resumed, rebuilt] = [versionWith('ann'), versionWith('erased later')]
  check.rebuilds(resumed)
  t.match(await takeOver(resumed), /^it holds personal data/)
  check.rebuilds(rebuilt)
  t.same([await takeOver(rebuilt), query.isDone], [null, true])
})

t.test('if the file of a checked query defines an earlier query again, that one is checked too', async t => {
  const clock = createManualClock()
  const [customers, people] = [versionWith(), versionWith('ann')]
  const passed = new Set()
  let serving = customers
  const check = new ReturningCheck({
    clock,
    isReturning: () => !passed.has(serving),
    serving: () => serving,
    isChanging: () => false,
    isBlocked: () => false,
    onDecided() {},
    onDone: () => passed.add(serving),
  })
  check.notice()
  await clock.advance(1)
  t.same([check.reason(), passed.has(customers)], [null, true])
  serving = people
  t.match(check.reason(), /^it is being checked/)
  check.notice()
  await clock.advance(1)
  t.match(check.reason(), /^it holds personal data/)
  t.notOk(passed.has(people))
})

t.test('a check that is closed while it waits for an answer leaves no timer to delay the exit', async t => {
  const clock = createManualClock()
  const timers = t.capture(clock, 'after', clock.after)
  const version = versionWith('ann')
  const check = new ReturningCheck({
    clock,
    isReturning: () => true,
    serving: () => version,
    isBlocked: () => false,
  })
  check.notice()
  check.close()
  await clock.advance(1)
  t.same(timers(), [])
})
