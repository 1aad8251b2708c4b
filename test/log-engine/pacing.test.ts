// How often the parts of the log engine call the database and other members, and when they stop.
import t from 'tap'
import { decodeJson } from '../../src/core/json/json.ts'
import { createAnnouncements } from '../../src/log-engine/announcements.ts'
import { createCommitWatch } from '../../src/log-engine/commit-watch.ts'
import { createCurrency } from '../../src/log-engine/currency.ts'
import { createHeartbeats } from '../../src/log-engine/heartbeats.ts'
import { whenAvailable } from '../../src/log-engine/open-cache.ts'
import { createServerCheck, isUnconfirmed } from '../../src/log-engine/server-check.ts'
import { empty, lead, other, outage, refusal, scriptedContext, self, viewOf } from './scripted-context.ts'

function withHeartbeats() {
  const scene = scriptedContext()
  const seen = []
  const heartbeats = createHeartbeats(scene.context, {
    report: () => ({ phase: 'running' }),
    onView: () => seen.push('view'),
    onLost: () => seen.push(`lost at ${scene.clock.now()}`),
  })
  heartbeats.start()
  return { ...scene, heartbeats, seen, phases: () => scene.calls.map(({ args }) => args[2].phase) }
}

t.test('the database counts as lost two seconds after the start or the last success', async t => {
  const { clock, end, seen, phases } = withHeartbeats()
  await clock.advance(2500)
  await end(viewOf())
  await clock.advance(100)
  await end(viewOf())
  await clock.advance(149)
  t.same(phases(), [])
  await clock.advance(10_000)
  t.same(phases(), ['running'])
  t.same(seen, ['lost at 2000', 'view', 'view', 'lost at 4600'])
})

for (const isInFlight of [true, false])
  t.test(
    `a stop ${isInFlight ? 'during' : 'after'} a heartbeat sends one more, even if that fails`,
    async t => {
      const { heartbeats, clock, end, seen, phases } = withHeartbeats()
      if (isInFlight) heartbeats.stop()
      await end(viewOf())
      if (!isInFlight) heartbeats.stop()
      await clock.advance(10_000)
      t.same([phases(), heartbeats.isIdle()], [['stopped'], false])
      await end(outage)
      t.same([phases(), heartbeats.isIdle(), seen], [[], true, isInFlight ? [] : ['view']])
    },
  )

function withAnnouncements() {
  const scene = scriptedContext()
  const ids = [self, other, 'c/1', 'dead/1', 'unconnected/1']
  const announcements = createAnnouncements(scene.context, {
    mesh: { isConnected: peerId => peerId !== 'unconnected' },
    rpc: { request: scene.call('request') },
    liveness: {
      nodes: () => new Map(ids.map(id => [id, {}])),
      isAlive: id => id !== 'dead/1',
      beats: () => 1,
    },
  })
  async function sentAfter(ms) {
    await scene.clock.advance(ms)
    return scene.calls.map(({ args }) => `${args[0]}:${decodeJson(args[2]).rows.map(row => row[3])}`)
  }
  announcements.probe()
  return { ...scene, announcements, sentAfter }
}

t.test('a peer has one announcement in flight, and gets only the latest row after a pause', async t => {
  const { announcements, sentAfter, end } = withAnnouncements()
  for (const index of [1, 2, 3]) {
    announcements.announce({ partition: 0, term: 1, leader: self, end: { ...empty, index } })
    t.same(await sentAfter(10), ['b:1', 'c:1'])
  }
  await end()
  await end(outage)
  t.same([await sentAfter(4), await sentAfter(1)], [[], ['b:3', 'c:3']])
  await end()
  await end()
  t.same(await sentAfter(1000), [])
})

t.test('a node probes one peer while it gets answers, and all of them otherwise', async t => {
  const { announcements, sentAfter, end } = withAnnouncements()
  t.same([await sentAfter(0), announcements.isCutOff()], [['b:', 'c:'], true])
  await end()
  await end()
  await sentAfter(250)
  announcements.probe()
  t.same([await sentAfter(0), announcements.isCutOff()], [['c:'], false])
  for (let beat = 0; beat < 5; beat += 1) announcements.probe()
  t.same([await sentAfter(0), announcements.isCutOff()], [['c:', 'b:'], true])
})

t.test('an obstacle is looked for only during a problem, and is forgotten after five seconds', async t => {
  const { health, clock, calls, end } = scriptedContext()
  for (const finish of [() => health.confirmed(viewOf()), health.stop]) {
    health.lost()
    health.lost()
    for (const found of ['A lock is held', null, outage]) {
      await clock.advance(1000)
      await end(found)
      t.match(health.read().problem.message, /does not answer\. A lock is held$/)
    }
    await clock.advance(3000)
    health.failed(outage)
    t.equal(health.read().problem.message, outage.message)
    await end(null)
    finish()
    await clock.advance(10_000)
    t.same(calls, [])
  }
})

t.test('a refusal that does not recur is forgotten', async t => {
  const { health, clock } = scriptedContext()
  health.failed(refusal)
  await clock.advance(4999)
  t.match(health.read().problem, { kind: 'refused' })
  await clock.advance(1)
  t.equal(health.read().problem, null)
})

t.test(
  'a node that commits nothing probes, is blocked, and yields only to a member that can commit',
  async t => {
    const { watch, health } = scriptedContext()
    function beatsUntil(isTrue, hasAbleMember) {
      let beats = 0
      for (; beats < 100 && !isTrue(); beats += 1) watch.beat(hasAbleMember)
      return beats
    }
    t.same([beatsUntil(watch.isProbeDue, true), watch.problem()], [4, null])
    t.same([beatsUntil(watch.isBlocked, true), watch.mustYield()], [12, false])
    t.same([beatsUntil(watch.mustYield, false), beatsUntil(watch.mustYield, true)], [100, 12])
    health.confirmed(viewOf())
    t.match(health.read().problem, { message: /heartbeats, but no commit/ })
    t.notOk(health.mayTakeOver())
    watch.succeeded('commit')
    health.confirmed(viewOf())
    t.same([watch.mustYield(), health.mayTakeOver(), health.read().problem], [false, true, null])
  },
)

t.test('a query node sends no probes, and is not blocked for lack of commits', async t => {
  const watch = createCommitWatch({ timing: scriptedContext().context.timing, commits: false })
  for (let beat = 0; beat < 100; beat += 1) watch.beat(true)
  t.same([watch.isProbeDue(), watch.isBlocked()], [false, false])
})

t.test("a heartbeat makes a node current only once it has applied the controller's entries", async t => {
  const { context, group, clock } = scriptedContext()
  const currency = createCurrency(context)
  const confirm = index => currency.confirmed({ partitions: [{ end: { index } }] }, clock.now())
  confirm(1)
  await clock.advance(10_000)
  confirm(2)
  t.notOk(currency.isCurrent())
  group.cached = { ...empty, index: 1 }
  t.ok(currency.isCurrent(), 'later entries do not keep it waiting')
  t.doesNotThrow(currency.check)
  await clock.advance(20_000)
  t.notOk(currency.isCurrent())
  t.throws(currency.check, { code: 'UNAVAILABLE' })
  confirm(1)
  await clock.advance(30_000)
  confirm(1)
  t.ok(currency.isCurrent(), 'the latest heartbeat counts, although no caller asked in between')
})

t.test(
  'a new server is confirmed by one statement at a time, once the cache has reached its first view',
  async t => {
    const { context, group, calls, call, end } = scriptedContext()
    const store = { settings: () => new Map([['followedServer', 'old']]), write: call('write') }
    const check = createServerCheck(context, { store, onChanged() {} })
    function observe(index, { recorded = 'old', halt = null } = {}) {
      check.observe({
        server: { recorded, current: 'new' },
        partitions: [{ partition: 0, end: { index } }],
        halt,
      })
      return calls.map(({ name }) => name).join()
    }
    t.equal(observe(1), '')
    group.cached = { ...empty, index: 1 }
    t.equal(observe(2, { halt: 'entries were lost' }), '')
    for (const result of [outage, undefined]) {
      t.same([observe(2), observe(3)], ['confirmServer', 'confirmServer'])
      await end(result)
    }
    t.same([observe(3, { recorded: 'new' }), observe(3, { recorded: 'new' })], ['write', 'write'])
  },
)

for (const [until, error, attempts, abortMs] of [
  ['a minute has passed', outage, 241],
  ['it is refused', refusal, 1],
  ['the start is cancelled', outage, 3, 600],
])
  t.test(`a step of a start is repeated four times a second until ${until}`, async t => {
    const { clock } = scriptedContext()
    const cancel = new AbortController()
    if (abortMs) clock.after(abortMs, () => cancel.abort())
    const progress = []
    let count = 0
    const context = { clock, signal: cancel.signal, onProgress: text => progress.push(text) }
    const failure = whenAvailable(context, async () => {
      count += 1
      throw error
    }).catch(reason => reason)
    await clock.advance(70_000)
    t.same([count, progress.length], [attempts, error === outage ? 1 : 0])
    t.equal(await failure, cancel.signal.reason ?? error)
  })

t.test('a server is recorded once it is known, and only a change between known ones counts', async t => {
  const { context, calls, call, end, health } = scriptedContext()
  const store = { settings: () => new Map([['followedServer', 'old']]), write: call('write') }
  const levels = []
  const log = { info: () => levels.push('info'), warn: () => levels.push('warn') }
  const check = createServerCheck({ ...context, log }, { store, onChanged() {} })
  for (const [recorded, current, change, sent] of [
    ['old', null, undefined, []],
    ['a', 'b', { from: 'a', to: 'b' }, []],
    ['a', 'c', { from: 'a', to: 'c' }, []],
    ['b', 'c', { from: 'b', to: 'c' }, []],
    ['old', 'c', undefined, ['c']],
    [null, 'd', undefined, ['d']],
  ]) {
    const server = { recorded, current }
    check.observe(viewOf({ server }))
    t.same([check.unverifiableChange(), calls.flatMap(({ args }) => args)], [change, sent])
    t.equal(isUnconfirmed(server), check.isUnconfirmed())
    if (sent.length > 0) await end(refusal)
  }
  t.same(levels, ['warn', 'warn', 'warn', 'info', 'info'], 'it warns only if an operator may be needed')
  t.equal(health.refusal(), refusal.message)
})

t.test('a heartbeat with an older term deposes a leader, unless it has committed meanwhile', async t => {
  const { group, clock, end } = withHeartbeats()
  lead(group)
  await end(viewOf())
  await clock.advance(250)
  group.confirmed = { ...empty, index: 1 }
  await end(viewOf())
  t.equal(group.phase, 'serving')
  await clock.advance(250)
  await end(viewOf({ partitions: [{ term: 0, end: group.confirmed }] }))
  t.same([group.phase, group.term], ['following', 0])
})
