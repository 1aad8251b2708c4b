// What the supervisor blames when a query throws, hangs, crashes or stalls, and how the query continues.
import t from 'tap'
import { queryLimits } from '../../../src/readers/query/query-limits.ts'
import { error, idleRunner, ScriptedRunner } from './scripted-runner.ts'

const { batchMsMax, backoffMsMin, stallMsMax, loadBackoffMs, openMsMax } = queryLimits
const batch = { partition: 1, throughIndex: 2, isAlone: true }

t.test('a call that hangs is named in the error, and counts as busy time', async t => {
  for (const [work, kind, what] of [
    [{ batch }, 'question', 'its handler'],
    [{ isMessage: true }, 'question', 'its onMessage'],
    [{ ask: 1 }, 'question', 'its answer to count'],
    [{ ask: 1 }, 'watch', 'its answer to a watched question'],
    [{ ask: 1 }, 'retry', 'its handler'],
    [{ ask: 9 }, 'question', 'its answer to an abandoned question'],
  ]) {
    const add = t.captureFn(() => {})
    const runner = idleRunner({}, { meter: { add } })
    void runner.ask({ kind })
    await runner.clock.advance(500)
    runner.begin(work)
    await runner.clock.advance(batchMsMax - 500)
    runner.begin({ work: 2 })
    await runner.clock.advance(batchMsMax)
    t.equal(runner.status().reason, `${what} did not return within ${batchMsMax} ms`)
    await runner.supervisor.close()
    t.same(add.args(), [[{ busyMs: batchMsMax, events: 0 }]])
  }
})

t.test('a crash is blamed on the running batch, and on a question only if it ran alone', async t => {
  for (const [works, questions, partitions] of [
    [[], [], []],
    [[{ question: 'a' }, { question: 'a' }], ['a'], []],
    [[{ question: 'a' }, { batch }], [], [1]],
  ]) {
    const blamed = []
    const runner = idleRunner({}, { onAnswer: question => blamed.push(question) })
    runner.begin({ work: 9, batch })
    runner.report('end', { work: 9 })
    await runner.clock.advance(batchMsMax)
    for (const [work, fields] of works.entries()) runner.begin({ work, ...fields })
    runner.thread.terminate()
    t.strictSame([blamed, runner.supervisor.failing().map(one => one.partition)], [questions, partitions])
  }
})

t.test("onError: 'stop' applies only if the handler is to blame", async t => {
  for (const [state, work, fail] of [
    ['stopped', { batch }, runner => runner.fail()],
    ['stopped', { batch }, runner => runner.thread.terminate()],
    ['retrying', {}, runner => runner.fail('source')],
    ['retrying', {}, runner => runner.thread.terminate()],
  ]) {
    const runner = idleRunner({ onError: 'stop' })
    runner.begin(work)
    fail(runner)
    t.equal(runner.status().state, state)
  }
})

t.test('a hang in a shared thread blames nothing', async t => {
  const runner = idleRunner({ onError: 'stop' })
  runner.thread.isolate = () => true
  runner.begin({ batch })
  await runner.clock.advance(batchMsMax)
  t.has(runner.status(), { state: 'running', lastError: null })
})

t.test('restarts back off until there is progress, unless a partition is to blame', async t => {
  const runner = idleRunner()
  for (const step of [() => {}, () => {}, () => runner.begin({ batch }), () => runner.progress(1)]) {
    step()
    runner.thread.onExit({ ...error, message: `crash ${runner.starts}` })
    await runner.clock.advance(1000)
    runner.open()
  }
  t.same(runner.lines.join().match(/\d+ ms/g), ['100 ms', '200 ms', '100 ms', '100 ms'])
})

t.test('an entry that crashed the thread is parked, unless it turns out to be committed', async t => {
  for (const [index, type] of [
    [1, 'park'],
    [2, 'retry'],
  ]) {
    const policy = { onError: 'park', attempts: 1 }
    const runner = idleRunner(policy)
    runner.begin({ batch })
    runner.thread.terminate()
    await runner.clock.advance(backoffMsMin)
    t.notOk(runner.supervisor.skipBackoff(1, 'retry'), 'the runner is not open yet')
    runner.load(policy)
    t.has(runner.take('open'), [{ resting: [1], suspects: [[1, 2]] }])
    runner.open({ index })
    await runner.clock.advance(0)
    t.has(runner.take('park', 'retry'), [{ type, partition: 1 }])
  }
})

t.test('many events that a crash has taken back are repeated in batches, not one at a time', async t => {
  const { batchEventsMax, busyEventsPerSecond } = queryLimits
  const stepping = [[[1, 2]], busyEventsPerSecond]
  for (const [events, first] of [
    [batchEventsMax, stepping],
    [batchEventsMax + 1, [[], Number.POSITIVE_INFINITY]],
  ]) {
    const runner = idleRunner()
    runner.report('progress', { partition: 1, index: 1, events, timeMs: null, isUncommitted: true })
    for (const expected of [first, stepping]) {
      runner.begin({ batch: { ...batch, isAlone: false } })
      runner.thread.terminate()
      await runner.clock.advance(backoffMsMin)
      runner.load()
      const [open] = runner.take('open')
      t.same([open.suspects, open.busyEventsPerSecond], expected)
      runner.open()
    }
  }
})

t.test('an operator can skip a backoff, but can park only an entry that has failed', async t => {
  for (const [by, partition, action, sent] of [
    ['handler', 1, 'park', ['park']],
    ['source', 1, 'retry', ['retry']],
    ['source', 1, 'park', []],
    ['handler', 2, 'retry', []],
  ]) {
    const runner = idleRunner()
    runner.fail(by)
    t.equal(runner.supervisor.skipBackoff(partition, action), sent.length > 0)
    const types = runner.take('park', 'retry').map(({ type }) => type)
    await runner.clock.advance(backoffMsMin)
    t.same([types, runner.take('retry').length], [sent, 1 - sent.length])
  }
})

t.test('a failure announces a retry, unless its entry is parked, and progress cancels both', async t => {
  for (const [attempts, lines] of [
    [1, []],
    [5, ['query paid: broken; retrying in 100 ms']],
  ]) {
    const runner = idleRunner({ onError: 'park', attempts })
    runner.fail()
    runner.fail()
    runner.progress(1)
    await runner.clock.advance(1000)
    t.same([runner.lines, runner.take('retry', 'park')], [lines, []])
  }
})

t.test('a lagging query is stalled only if nothing explains its lag', async t => {
  for (const [periods, isStalled, step] of [
    [1, true, () => {}],
    [1, false, runner => runner.report('idle', { isEarly: true })],
    [1, false, runner => runner.begin()],
    [1, false, runner => runner.fail()],
    [1, false, runner => void runner.supervisor.hold('swap')],
    [1, false, runner => runner.progress(1)],
    [2, true, runner => runner.progress(1)],
    [2, false, runner => runner.progress(2)],
  ]) {
    const runner = idleRunner()
    await runner.append()
    await runner.clock.advance(stallMsMax - 1)
    step(runner)
    await runner.clock.advance((periods - 1) * stallMsMax + 1)
    t.equal(/was stalled/.test(runner.lines.join()), isStalled, `${periods} × ${step}`)
  }
})

t.test('a retry after a failed load keeps the code only if that code has opened its read model', async t => {
  const code = { parts: [{ file: '/paid.ts', hash: '', source: Buffer.from('') }], requested: new Map() }
  const runner = new ScriptedRunner()
  const nextCode = () => runner.clock.advance(loadBackoffMs).then(() => runner.thread.kept)
  runner.load({ code })
  runner.open()
  runner.report('load-failed', { error })
  t.equal((await nextCode()).parts, code.parts)
  runner.supervisor.fail('its name is taken')
  runner.supervisor.fail('it has failed already')
  t.same([await nextCode(), runner.status().reason], [null, 'its name is taken'])
  runner.load({ code })
  await runner.clock.advance(openMsMax)
  t.match(runner.status().reason, /did not open its read model/)
  t.equal(await nextCode(), null)
})

t.test('a closed version leaves no timer, whatever it was waiting for', async t => {
  const runner = new ScriptedRunner()
  runner.load()
  runner.open()
  runner.open()
  runner.report('idle', { isEarly: true })
  await runner.append()
  await runner.append()
  runner.begin()
  runner.fail()
  await runner.supervisor.close()
  await runner.append()
  t.equal(runner.timers.size, 0)
})

t.test('of a command with several entries, the one that crashed the thread is parked', async t => {
  const policy = { onError: 'park', attempts: 1 }
  const runner = idleRunner(policy)
  runner.begin({ batch: { ...batch, throughIndex: 4, entryIndex: 3 } })
  runner.thread.terminate()
  await runner.clock.advance(backoffMsMin)
  runner.load(policy)
  runner.open({ index: 1 })
  await runner.clock.advance(0)
  t.has(runner.take('park'), [{ afterIndex: 1, failure: { entryIndex: 3 } }])
})
