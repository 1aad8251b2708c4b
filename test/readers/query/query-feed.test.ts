// When a runner receives the routed events, and when it must read them from the log instead.
import t from 'tap'
import { queryLimits } from '../../../src/readers/query/query-limits.ts'
import { routedCharactersMax, routedEventsMax } from '../../../src/readers/query/runner-messages.ts'
import { idleRunner, ScriptedRunner } from './scripted-runner.ts'

const { paceMs, unreadPaceMs, batchMs, watchedCheckpointMs } = queryLimits

/** Returns the heads that were sent, each as `partition:index+routed events`. */
const takeHeads = (runner: ScriptedRunner): string =>
  runner
    .take('heads')
    .flatMap(({ heads }) =>
      heads.map(one => `${one.partition}:${one.index}+${one.routed?.events.length ?? 0}`),
    )
    .join(' ')

t.test(
  'a filling queue is sent at once, a full one is dropped, and the next batch is paced again',
  async t => {
    for (const [count, characters, routed] of [
      [500, 0, 500],
      [5000, 0, 5000],
      [1, routedCharactersMax / 4, 1],
      [routedEventsMax + 1, 0, 0],
      [1, routedCharactersMax, 0],
    ]) {
      const runner = idleRunner()
      runner.source.append(1, { id: 'o-1', events: Array(count).fill(['Paid', 'x'.repeat(characters)]) })
      await runner.clock.advance(0)
      t.equal(takeHeads(runner), routed > 0 ? `1:2+${routed}` : '')
      runner.report('idle')
      await runner.append()
      t.equal(takeHeads(runner), '')
      await runner.clock.advance(unreadPaceMs)
      t.equal(takeHeads(runner), '1:3+1')
    }
  },
)

t.test('an event that may or may not match is neither skipped nor routed', async t => {
  const runner = idleRunner()
  runner.source.isUnclear = (_filter, { type }) => type === 'Old'
  await runner.append('Old')
  await runner.clock.advance(unreadPaceMs)
  t.same([takeHeads(runner), runner.status().lag], ['1:2+0', 1])
})

t.test('a busy runner receives nothing, and a waiting request ends the pause between batches', async t => {
  const runner = idleRunner()
  await runner.append()
  void runner.ask({ after: new Map([[1, 3]]) })
  t.equal(takeHeads(runner), '1:2+1')
  await runner.append()
  t.equal(takeHeads(runner), '')
  runner.report('idle')
  t.equal(takeHeads(runner), '1:3+1')
})

t.test('skipped entries are sent soon only if something needs the checkpoint', async t => {
  const after = new Map([[1, 2]])
  for (const [sent, withinMs, options, init] of [
    ['', 1000, { after }],
    ['1:2+0', 0, { after, kind: 'watch' }],
    ['1:2+0', watchedCheckpointMs, { kind: 'watch' }],
    ['1:2+0', paceMs, { kind: 'parked' }, { isServing: false }],
  ])
    for (const isAskedFirst of [true, false]) {
      const runner = idleRunner({}, init)
      const appended = runner.append('Placed')
      if (!isAskedFirst) await appended
      void runner.ask(options)
      await appended
      await runner.clock.advance(withinMs)
      t.equal(takeHeads(runner), sent)
    }
})

t.test('a query is no longer watched if no watch has run since its last progress', async t => {
  const runner = idleRunner()
  void runner.ask({ kind: 'watch' })
  runner.progress(1)
  await runner.append('Placed')
  await runner.clock.advance(1000)
  t.equal(takeHeads(runner), '')
})

t.test('in the global order, all heads are sent while an event or a request waits for a cut', async t => {
  const runner = new ScriptedRunner()
  runner.source.readCuts = () => new Promise(() => {})
  runner.load({ reads: { order: 'cluster' } })
  runner.open()
  const next = async (type, partition, isEarly = false) => {
    runner.take()
    runner.report('idle', { isEarly })
    await runner.append(type, { partition })
    await runner.clock.advance(unreadPaceMs)
    return takeHeads(runner)
  }
  t.equal(await next('Placed', 2, true), '2:2+0', 'it has not caught up yet')
  t.equal(await next('Placed', 2), '')
  t.equal(await next('Paid', 1), '1:2+1 2:3+0')
  t.equal(await next('Placed', 2), '2:4+0')
  runner.progress(2)
  t.equal(await next('Placed', 2), '')
  runner.source.router.invalidate()
  t.equal(runner.take('discard').length, 1, 'even an idle runner may hold erased data')
  void runner.ask({ after: new Map([[2, 5]]) })
  t.equal(takeHeads(runner), '2:5+0')
})

t.test(
  'questions wait for the collected events until the runner is idle, is late, or has closed',
  async t => {
    for (const end of [
      runner => runner.report('idle'),
      runner => runner.clock.advance(batchMs),
      runner => runner.supervisor.close(),
    ]) {
      const runner = idleRunner()
      await runner.append()
      await runner.clock.advance(unreadPaceMs)
      await runner.append()
      const caughtUp = t.captureFn(() => {})
      void runner.supervisor.catchUp().then(caughtUp)
      runner.report('idle')
      await runner.clock.advance(0)
      t.same([takeHeads(runner), caughtUp.calls.length], ['1:2+1 1:3+1', 0])
      await end(runner)
      await runner.append()
      t.same([caughtUp.calls.length, runner.supervisor.catchUp()], [1, undefined])
      await runner.supervisor.close()
      t.equal(runner.timers.size, 0)
    }
  },
)

t.test('a runner learns where the log file is readable, unless it runs on the main thread', async t => {
  for (const mayReadLog of [true, false]) {
    const runner = new ScriptedRunner({ mayReadLog })
    runner.source.localLog = { path: '/glyn.db', readableThrough: () => 1 }
    runner.load()
    runner.open()
    const [{ localLog }, { heads }] = runner.take('open', 'heads')
    t.same([localLog?.path, heads[0].readable], mayReadLog ? ['/glyn.db', 1] : [undefined, 0])
  }
})

t.test('a runner starts with the current heads and the number of forgotten subjects', async t => {
  const runner = idleRunner()
  runner.source.router.subscribe({ wants: () => true, deliver() {} })
  runner.source.forgottenSubjects = () => 3
  runner.source.appendNoop(1)
  runner.open()
  const [{ heads }, { subjects }] = runner.take('heads', 'forgotten')
  t.strictSame([heads[0], subjects], [{ partition: 1, index: 2, readable: 0 }, 3])
})

t.test('a checkpoint that becomes due during a batch joins the next one, and then waits again', async t => {
  const runner = idleRunner()
  await runner.append()
  for (const [busyMs, sent] of [
    [queryLimits.checkpointMs, '1:3+1 2:2+0'],
    [unreadPaceMs, '1:4+1'],
  ]) {
    await runner.append('Placed', { partition: 2 })
    await runner.clock.advance(busyMs)
    await runner.append()
    runner.take()
    runner.report('idle')
    t.equal(takeHeads(runner), sent)
  }
})

t.test('a runner that replaces one which awaited the closed heads receives them', async t => {
  const runner = new ScriptedRunner()
  const { source, clock } = runner
  const listeners = new Set()
  let closed = source.heads()
  Object.assign(source.closedHeads, {
    heads: () => closed,
    onAdvance(listener) {
      listeners.add(listener)
      return () => listeners.delete(listener)
    },
  })
  function begin(): void {
    runner.load()
    runner.open()
    runner.report('idle')
  }
  begin()
  await runner.append()
  await clock.advance(unreadPaceMs)
  t.equal(listeners.size, 1, 'the first runner waits')
  runner.thread.terminate()
  await clock.advance(2000)
  t.equal(runner.starts, 2)
  begin()
  await clock.advance(unreadPaceMs)
  runner.take()
  closed = source.heads()
  for (const listener of [...listeners]) listener()
  t.match(takeHeads(runner), /^1:2\+/)
})
