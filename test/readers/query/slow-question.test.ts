// A slow question fails alone. The questions that only waited behind it are asked again.
import t from 'tap'
import { idleRunner } from './scripted-runner.ts'

const loaded = { questions: ['slow', 'quick', 'remote'] }
const json = new Uint8Array([49])

function setting(declared = {}) {
  const blamed = []
  const runner = idleRunner({ ...loaded, ...declared }, { onAnswer: question => blamed.push(question) })
  return {
    runner,
    blamed,
    /** Asks a question, and reports that its answer has begun. */
    begin(question: string) {
      const result = runner.ask({}, question)
      const [{ id }] = runner.take('ask')
      runner.begin({ work: id, ask: id, question })
      return result
    },
    /** Opens the next thread, answers all that it is asked, and returns those questions. */
    async reopen() {
      runner.take()
      await runner.clock.advance(100)
      runner.load(loaded)
      runner.open()
      runner.report('idle')
      const asks = runner.take('ask')
      for (const { id } of asks) runner.report('answer', { id, json, calls: [] })
      return asks.map(({ question }) => question)
    },
  }
}

const tooSlow = question => ({
  code: 'QUERY_FAILED',
  message: new RegExp(`its answer to ${question} did not return within 10000 ms`),
})

t.test('questions outlast a statement that cannot be terminated, up to their own deadline', async t => {
  const { runner, blamed, begin, reopen } = setting()
  runner.thread.terminate = () => {}
  const slow = begin('slow')
  const [patient, impatient] = [60_000, 20_000].map(timeoutMs => runner.ask({ timeoutMs }, 'quick'))
  await runner.clock.advance(30_000)
  t.match(await slow, tooSlow('slow'))
  t.match(await impatient, { code: 'TIMEOUT', retryable: true, message: /slow.*cannot be terminated/ })
  runner.thread.onExit(null)
  t.strictSame(await reopen(), ['quick'])
  t.equal(await patient, json)
  t.strictSame(blamed, ['slow'])
})

t.test('an async answer that began earlier is not blamed for a question that blocks the thread', async t => {
  const { runner, blamed, begin, reopen } = setting()
  const remote = begin('remote')
  await runner.clock.advance(50)
  const slow = begin('slow')
  await runner.clock.advance(10_000)
  t.strictSame(blamed, ['slow'])
  t.match(await slow, tooSlow('slow'))
  t.strictSame(await reopen(), ['remote'])
  t.equal(await remote, json)
})

t.test('an async answer is asked again if a handler blocks the thread', async t => {
  const { runner, blamed, begin, reopen } = setting()
  void begin('remote')
  runner.begin({ work: 99, batch: { partition: 1, isAlone: true, throughIndex: 2 } })
  await runner.clock.advance(10_000)
  t.strictSame([blamed, await reopen()], [[], ['remote']])
})

t.test('an answer that never comes is not blamed on the events that are handled just then', async t => {
  const { runner, blamed, begin } = setting({ onError: 'stop' })
  const hanging = begin('remote')
  for (const work of [98, 99]) {
    await runner.clock.advance(2000)
    runner.report('end', { work: work - 1 })
    await runner.clock.advance(3000)
    runner.begin({ work, batch: { partition: 1, isAlone: true, throughIndex: 2 } })
    await runner.clock.advance(5000)
  }
  t.strictSame([blamed, runner.status().state], [['remote'], 'retrying'])
  t.match(await hanging, tooSlow('remote'))
})

t.test('an async answer that never returns fails on time, and later answers are asked again', async t => {
  for (const [later, afterMs] of [
    ['remote', 50],
    ['quick', 9990],
  ]) {
    const { runner, blamed, begin, reopen } = setting()
    const hanging = begin('remote')
    await runner.clock.advance(afterMs)
    const bystander = begin(later)
    await runner.clock.advance(10_000 - afterMs)
    t.strictSame(blamed, ['remote'])
    t.match(await hanging, tooSlow('remote'))
    t.strictSame(await reopen(), [later])
    t.equal(await bystander, json)
  }
})
