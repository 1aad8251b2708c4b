// The life of a thread of people's code, whatever its kind: what it does here, the test says.
import t from 'tap'
import { silentLog } from '../../src/core/log.ts'
import { createErrorMemory, type ErrorText } from '../../src/plugin/error-text.ts'
import { PluginThread, threadLimits } from '../../src/plugin/plugin-thread.ts'
import type { ThreadEvents } from '../../src/plugin/start-thread.ts'
import { createManualClock } from '../mesh/manual-clock.ts'

/** `mayStart`: throws where the machine has no thread left. `isDeaf`: it does not end when it is told to. */
function setting({ mayStart = () => {}, isDeaf = false, leftBehindMax = 0 } = {}) {
  const clock = createManualClock()
  const lastError = createErrorMemory(clock)
  const started: ThreadEvents<string>[] = []
  const heard: string[] = []
  const crashed = { message: 'it ended', stack: null }
  const thread = new PluginThread<string, string>({
    owner: { file: 'one.ts', label: () => 'handler one', fields: () => ({}) },
    failure: 'PLUGIN_FAILED',
    turns: null,
    limits: threadLimits,
    leftBehindMax,
    log: silentLog,
    lastError,
    clock,
    start(events) {
      mayStart()
      started.push(events)
      return { post() {}, terminate: () => isDeaf || events.onExit(null) }
    },
    onMessage: message => heard.push(message),
    onCrash: (error: ErrorText) => thread.restart(error),
    onDown: ({ code, message }, { isBrief }) => heard.push(`${code} ${message}${isBrief ? ', for now' : ''}`),
  })
  return { clock, thread, lastError, started, heard, crash: () => started.at(-1)?.onExit(crashed) }
}

t.test('a thread that the machine cannot start is tried again', async t => {
  let threads = 1
  const { clock, thread, started, lastError, crash } = setting({
    mayStart() {
      threads -= 1
      if (threads === -1) throw new Error('EAGAIN')
    },
  })
  void thread.start()
  thread.becomeOpen()
  crash()
  await clock.advance(threadLimits.backoffMsMin)
  t.equal(thread.state, 'failed')
  t.match(lastError.last, { message: 'its thread cannot start: EAGAIN' })
  await clock.advance(threadLimits.loadBackoffMs)
  t.equal(started.length, 2)
  t.equal(thread.state, 'failed', 'what was wrong counts until it runs')
  thread.becomeOpen()
  t.equal(thread.state, 'running')
})

t.test('crashes in a row wait longer and longer, until there is progress', async t => {
  const { clock, thread, started, crash } = setting()
  void thread.start()
  const pauses: number[] = []
  for (let count = 1; count <= 5; count += 1) {
    thread.becomeOpen()
    if (count === 5) thread.forgetCrashes()
    const before = started.length
    const beganAt = clock.now()
    crash()
    while (started.length === before) await clock.advance(100)
    pauses.push(clock.now() - beganAt)
  }
  t.strictSame(pauses, [100, 200, 400, 800, 100])
})

t.test('no other thread begins beside one that does not end, but for new code', async t => {
  const { clock, thread, started, heard } = setting({ isDeaf: true })
  void thread.start()
  thread.becomeOpen()
  thread.restart({ message: 'a call holds it', stack: null })
  await clock.advance(600_000)
  t.equal(started.length, 1)
  t.strictSame(
    heard.map(text => text.slice(0, 90)),
    [
      'PLUGIN_FAILED handler one: a call holds it, for now',
      'PLUGIN_FAILED handler one: it was terminated; its thread cannot be terminated, because it ',
    ],
  )
  thread.reload()
  await clock.advance(threadLimits.closeMsMax)
  t.equal(started.length, 2)
})

t.test('where another may begin beside them, so many threads that do not end are left behind', async t => {
  const { clock, thread, started } = setting({ isDeaf: true, leftBehindMax: 2 })
  void thread.start()
  for (let count = 1; count <= 5; count += 1) {
    thread.becomeOpen()
    thread.restart({ message: 'a call holds it', stack: null })
    await clock.advance(10_000)
  }
  t.equal(started.length, 3)
  started[0]?.onExit(null)
  started[2]?.onExit(null)
  await clock.advance(10_000)
  t.equal(started.length, 4)
})

t.test('nothing is heard of a thread that was', async t => {
  const { clock, thread, started, heard } = setting()
  void thread.start()
  thread.becomeOpen()
  thread.reload()
  await clock.advance(1)
  heard.length = 0
  started[0]?.onMessage('late')
  started[0]?.onExit({ message: 'late', stack: null })
  started[1]?.onMessage('now')
  t.strictSame(heard, ['now'])
  t.equal(thread.state, 'loading')
})

t.test('a load that misses its deadline is retried soon, but only twice in a row', async t => {
  const { clock, thread, started } = setting()
  const { loadMsMax, loadBackoffMs } = threadLimits
  void thread.start()
  for (const starts of [2, 3, 3]) {
    await clock.advance(loadMsMax)
    await clock.advance(loadBackoffMs / 6)
    t.equal(started.length, starts)
  }
  await clock.advance(loadBackoffMs - loadBackoffMs / 6)
  t.equal(started.length, 4)
})
