// How the supervisor opens a read model, passes on requests, and reacts to the reports of its runner.
import { getEventListeners } from 'node:events'
import { join } from 'node:path'
import t from 'tap'
import { queryLimits } from '../../../src/readers/query/query-limits.ts'
import { directoryOf } from '../../support/directory-of.ts'
import { error, idleRunner, ScriptedRunner } from './scripted-runner.ts'
import { track } from './steered-host.ts'

const mark = { parkedAllowed: null }
const answer = { id: 1, json: 'the answer', calls: [] }

t.test('only a serving read model that depends on nothing but events and files is copied', async t => {
  for (const [init, loaded] of [
    [{ isServing: false }, {}],
    [{ file: null }, {}],
    [{}, { takesMessages: true }],
    [{}, { reads: { form: 'function' } }],
  ]) {
    const runner = new ScriptedRunner(init)
    runner.source.seed = () => () => new Promise(() => {})
    runner.load(loaded)
    t.equal(runner.take('open').length, 1)
  }
})

t.test(
  'a copy may take long, lets other queries start, and is opened unless the query has closed',
  async t => {
    for (const isClosed of [false, true]) {
      const endTurn = t.captureFn(() => {})
      const runner = new ScriptedRunner({ turns: { take: (_clock, start) => start() ?? endTurn } })
      const copied = Promise.withResolvers<void>()
      runner.source.seed = () => () => copied.promise
      await runner.clock.advance(1000)
      runner.load()
      await runner.clock.advance(600_000)
      t.match(runner.status(), { state: 'loading', incomplete: { reason: /being copied/, forMs: 600_000 } })
      t.same([runner.take('open'), endTurn.calls.length], [[], 1])
      if (isClosed) await runner.supervisor.close()
      copied.resolve()
      await runner.clock.advance(0)
      t.same([runner.take('open').length, runner.status().incomplete], [isClosed ? 0 : 1, undefined])
    }
  },
)

t.test('a question waits again if its read model was replaced, or if its query moves', async t => {
  const runner = idleRunner()
  const asked = runner.ask()
  const answered = track(runner.supervisor.whenAnswered())
  runner.take()
  runner.open({ index: 0, mark })
  for (const id of [9, 1]) runner.report('answer-deferred', { id })
  await runner.clock.advance(0)
  t.same([runner.take('ask'), answered.isSettled], [[], true])
  runner.progress(1)
  t.has(runner.take('complete', 'ask'), [{ type: 'complete' }, { id: 1 }])
  runner.report('answer-deferred', { id: 1 })
  t.equal(runner.take('ask').length, 1, 'the read model has become complete meanwhile')
  runner.begin({ ask: 1 })
  runner.thread.movable.move(null)
  await runner.clock.advance(0)
  runner.open()
  runner.progress(1)
  t.same(runner.take('ask'), [], 'the new runner catches up first')
  runner.report('idle')
  t.equal(runner.take('ask').length, 1)
  runner.report('answer', answer)
  t.equal(await asked, 'the answer')
})

t.test('only waiting questions move to the next version, which then tracks them as its own', async t => {
  const [old, next] = [idleRunner(), idleRunner()]
  void old.ask()
  const moved = old.ask({ after: new Map([[1, 2]]) })
  const late = old.ask({
    after: new Map([
      [1, 2],
      [2, 5],
    ]),
    timeoutMs: 10,
  })
  next.progress(2)
  old.supervisor.handOver(next.supervisor)
  t.same(
    next.take('ask').map(({ id }) => id),
    [1],
  )
  const answered = [old, next].map(({ supervisor }) => track(supervisor.whenAnswered()))
  next.report('answer', answer)
  await old.clock.advance(10)
  t.has([await moved, (await late).details], ['the answer', { missing: '2:5' }])
  t.has(answered, [{ isSettled: false }, { isSettled: true }])
  old.thread.terminate()
  await old.clock.advance(0)
  t.ok(answered[0].isSettled, 'a crashed runner owes no answer')
})

t.test('a request that has ended leaves neither a timer nor a listener', async t => {
  const runner = idleRunner()
  const { signal } = new AbortController()
  const before = runner.timers.size
  t.has(await runner.ask({ failover: true, signal }, 'typo'), { code: 'UNKNOWN_QUESTION' })
  void runner.ask({ failover: true, signal, after: new Map([[1, 2]]) })
  runner.progress(2)
  runner.report('answer', { ...answer, id: 2 })
  t.same([runner.timers.size, getEventListeners(signal, 'abort')], [before, []])
})

t.test('a timeout blames the build only if the request waits for it', async t => {
  const runner = idleRunner()
  const options = { after: new Map([[1, 1]]), timeoutMs: 10 }
  const sent = runner.ask(options)
  runner.open({ index: 0, mark })
  const waiting = [{ partial: true }, { kind: 'parked' }, {}, { kind: 'watch' }, { kind: 'seen' }]
  const asked = Promise.all([sent, ...waiting.map(more => runner.ask({ ...options, ...more }))])
  await runner.clock.advance(10)
  t.match(
    (await asked).map(({ message }) => message),
    [/did not answer/, /not seen/, /not seen/, /being built/, /being built/, /being built/],
  )
})

t.test(
  'a version that is built alongside takes only operations on dead letters, once it is open',
  async t => {
    const runner = new ScriptedRunner({ isServing: false })
    runner.load()
    for (const kind of ['question', 'parked', 'retry', 'drop']) void runner.ask({ kind })
    t.same(runner.take('ask'), [])
    runner.open()
    runner.report('idle')
    t.same(
      runner.take('ask').map(({ kind }) => kind),
      ['parked', 'retry', 'drop'],
    )
  },
)

t.test('a query counts as idle for a move only if it has no work', async t => {
  for (const [workload, step, init] of [
    ['idle', () => {}],
    ['building', () => {}, { isServing: false }],
    ['building', runner => runner.open({ index: 0, mark })],
    ['busy', runner => runner.open({ index: 0 })],
    ['busy', runner => runner.ask()],
    ['busy', runner => runner.supervisor.hold('swap')],
  ]) {
    const runner = idleRunner({}, init)
    step(runner)
    t.equal(runner.thread.movable.workload(), workload, String(step))
  }
})

t.test('a held version skips nothing until its last hold is released', async t => {
  const { supervisor, ...runner } = idleRunner()
  const skip = () => runner.source.appendNoop(1) && runner.clock.advance(0)
  supervisor.release('pause')
  await skip()
  for (const why of ['pause', 'swap']) void supervisor.hold(why)
  await skip()
  void runner.ask({ after: new Map([[1, 3]]) })
  supervisor.release('swap')
  t.same([runner.take('release', 'ask'), runner.status().positions[1]], [[], 2])
  supervisor.release('pause')
  t.has(runner.take('release', 'ask'), [{ type: 'release' }, { type: 'ask' }])
})

t.test('a takeover ends when the file has moved or the query has failed', async t => {
  for (const [state, step] of [
    ['running', runner => runner.open()],
    ['stopped', runner => runner.supervisor.close()],
    ['failed', runner => runner.clock.advance(queryLimits.openMsMax)],
  ]) {
    const runner = idleRunner()
    const takeover = track(runner.supervisor.takeOver())
    for (const type of ['held', 'idle']) {
      runner.report(type)
      await runner.clock.advance(0)
    }
    t.same([runner.take('adopt').length, takeover.isSettled], [1, false])
    await step(runner)
    await runner.clock.advance(0)
    t.same([runner.status().state, takeover.isSettled], [state, true])
  }
})

t.test('reports notify the host, and change the revision only if the answers may differ', async t => {
  const onChange = t.captureFn(() => {})
  const runner = idleRunner({}, { onChange })
  for (const [isRevised, step] of [
    [true, () => runner.open()],
    [true, () => runner.progress(1)],
    [true, () => runner.report('parked', { counts: { failed: 1, held: 0 }, note: null })],
    [true, () => runner.report('message-done', { id: 1, error: null })],
    [false, () => runner.report('idle')],
    [false, () => runner.fail()],
    [true, () => runner.supervisor.close()],
  ]) {
    const { revision } = runner.supervisor.reports
    await step()
    t.same(
      [onChange.calls.splice(0).length > 0, runner.supervisor.reports.revision !== revision],
      [true, isRevised],
    )
  }
})

t.test('a progress report carries the parked counts, and the traces if it has any', async t => {
  const batch = t.captureFn(() => {})
  const runner = idleRunner({}, { tracing: { isOn: () => true, batch } })
  runner.progress(1, { parked: { failed: 2, held: 3 } })
  runner.progress(1, { traces: { tookMs: 5 } })
  t.same(batch.args(), [[{ tookMs: 5, query: 'paid', partition: 1, events: 1 }]])
  t.has(runner.status(), { parked: 2, held: 3 })
})

t.test('failed messages are counted once each, and logged at most every ten seconds', async t => {
  const runner = idleRunner({ takesMessages: true })
  for (const id of [1, 2, 3]) runner.supervisor.deliver({ id })
  for (const id of [1, 2, 3, 3]) {
    runner.report('message-done', { id, error })
    await runner.clock.advance(5000)
  }
  await runner.supervisor.close()
  t.has(runner.status(), { messages: { handled: 0, failed: 3, dropped: 0 }, lastError: error })
  t.equal(runner.lines.length, 2)
})

t.test('a build ends at the reported heads, once its released entries are handled', async t => {
  const runner = idleRunner()
  runner.source.currentHeads = async () => new Map([[1, 1]])
  runner.open({ mark: { parkedAllowed: 0 }, parked: { failed: 0, held: 1 } })
  void runner.append()
  void runner.ask()
  await runner.clock.advance(0)
  t.same(runner.take('complete', 'ask'), [])
  runner.report('parked', { counts: { failed: 0, held: 0 }, note: null })
  t.has(runner.take('complete', 'ask'), [{ type: 'complete' }, { type: 'ask' }])
  runner.open({ index: 0, mark })
  await runner.clock.advance(0)
  t.has(runner.status().incomplete, { forMs: 0 }, 'a replaced read model starts over')
})

t.test('the rate covers the last five seconds, and the lag dates from the last processed event', async t => {
  const runner = idleRunner()
  await runner.append()
  for (const events of [900, 900, 900, 10, 10, 10, 10]) {
    runner.progress(1, { events, timeMs: runner.clock.wallTime() })
    runner.progress(1, { events })
    await runner.clock.advance(1000)
  }
  t.hasStrict(runner.status(), { state: 'running', lag: 1, lagSeconds: 1, ratePerSecond: 20, progress: null })
  runner.open()
  t.has(runner.status(), { state: 'catching-up', progress: { done: 2, total: 3 } })
  await runner.supervisor.close()
  t.equal(runner.status().progress, null)
})

t.test('a query lets the next one start as soon as it is idle or held', async t => {
  for (const type of ['idle', 'held']) {
    const endTurn = t.captureFn(() => {})
    const runner = new ScriptedRunner({ turns: { take: (_clock, start) => start() ?? endTurn } })
    runner.load()
    runner.open()
    runner.report(type)
    t.equal(endTurn.calls.length, 1)
  }
})

t.test('a full read model is discarded only if it is a file that is built alongside', async t => {
  const file = join(directoryOf(t), 'paid.db')
  for (const [isServing, path, expected] of [
    [false, file, { state: 'failed', reason: /the half-built read model was deleted/ }],
    [false, ':memory:', { state: 'retrying', lastError: error }],
    [true, file, { state: 'retrying', lastError: error }],
  ]) {
    const runner = idleRunner({}, { isServing, claim: () => ({ path, nextPath: null }) })
    runner.report('failed', { partition: 1, by: 'read-model', error: { ...error, fault: 'space' } })
    t.match(runner.status(), expected)
    await runner.supervisor.close()
  }
})

t.test('the status shows a failed scrub', async t => {
  const runner = idleRunner()
  runner.report('scrub-failed', { error })
  t.match(runner.status(), { state: 'running', lastError: { message: /erased data may remain.*: broken/ } })
})
