// Which call a forgotten promise fails, and how long correct background work can delay the calls of a file.
import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import t from 'tap'

const source = new URL('../../../src/readers/handler/unhandled-rejections.ts', import.meta.url).href

/** Runs the function on a thread, because tap fails at every unhandled rejection of its own. Time passes only in `work`. */
async function onThread(scenario) {
  const code = `(async () => {
    const { watchRejections } = await import(${JSON.stringify(source)})
    const { setImmediate: turn } = require('node:timers/promises')
    let nowMs = 0
    const { call } = watchRejections(() => {}, { now: () => nowMs, after: () => () => {} })
    const outcomeOf = handle => call('event', 30_000, handle).then(() => 'done', error => error.message)
    async function work(ms) {
      for (let turns = 0; turns < 10; turns += 1) await turn()
      nowMs += ms
    }
    require('node:worker_threads').parentPort.postMessage(await (${scenario})({ outcomeOf, work }))
  })()`
  const worker = new Worker(code, { eval: true, execArgv: [], env: {} })
  const [result] = await once(worker, 'message')
  await worker.terminate()
  return result
}

t.test(
  'a rejection fails the call that made the promise, not the one that opened the connection',
  async t => {
    const outcomes = await onThread(async ({ outcomeOf, work }) => {
      const request = Promise.withResolvers()
      const opener = outcomeOf(async () => {
        const refuse = await request.promise
        refuse(new Error('refused'))
        await work(0)
      })
      const forgetful = outcomeOf(() => void new Promise((_, reject) => request.resolve(reject)))
      return await Promise.all([opener, forgetful])
    })
    t.same(outcomes, ['done', 'refused'])
  },
)

t.test('a logger that never fails delays the calls of a file by two seconds a minute', async t => {
  const waited = await onThread(async ({ outcomeOf, work }) => {
    async function hasWaited() {
      let isLogged = false
      async function log() {
        await work(500)
        isLogged = true
      }
      await outcomeOf(() => void log())
      const result = isLogged
      await work(0)
      return result
    }
    const waited = []
    for (let calls = 0; calls < 6; calls += 1) waited.push(await hasWaited())
    await work(60_000)
    return [...waited, await hasWaited()]
  })
  t.same(waited, [true, true, true, true, false, false, true])
})

t.test('after a rejection, every call of the file waits for its forgotten promise', async t => {
  const outcomes = await onThread(async ({ outcomeOf, work }) => {
    async function mail(fails) {
      await work(1000)
      if (fails) throw new Error('refused')
    }
    const outcomes = []
    for (const fails of [true, false, false, false, true])
      outcomes.push(await outcomeOf(() => void mail(fails)))
    return outcomes
  })
  t.same(outcomes, ['refused', 'done', 'done', 'done', 'refused'])
})

t.test('the first fetch of a thread does not wait for a promise of Node.js itself', async t => {
  const outcome = await onThread(({ outcomeOf }) =>
    outcomeOf(async () => await (await fetch('data:text/plain,hello')).text()),
  )
  t.equal(outcome, 'done')
})
