// A client's wait for an instance is a series of short requests, each of which continues the previous one.
import t from 'tap'
import { retryWaitForEnd } from '../../src/client/wait-for-end.ts'
import { GlynError } from '../../src/core/errors.ts'

const notEnded = new GlynError('TIMEOUT', 'has not ended', { details: { fromSequence: 3 } })

/** Each request takes its whole time, and then has the next of these results. */
function waitWith(results: readonly object[], timeoutMs: number) {
  let nowMs = 0
  const requests = []
  const clock = {
    now: () => nowMs,
    after(_: number, action: () => void) {
      queueMicrotask(action)
      return () => {}
    },
  }
  async function request(_name, _id, options) {
    nowMs += options.timeoutMs
    const result = results[requests.push(options) - 1]
    if (result instanceof Error) throw result
    return result
  }
  const wait = retryWaitForEnd(clock, request, ({ retryable }) => retryable)
  return { requests, end: wait('orders', 'a', { timeoutMs }) }
}

t.test('after a silent or stopping node, it continues from the last step that a node has seen', async t => {
  const silent = new GlynError('TIMEOUT', 'did not answer')
  const stopping = new GlynError('SHUTTING_DOWN', 'stopping', { details: { fromSequence: 5 } })
  const { requests, end } = waitWith([notEnded, silent, stopping, { endedBy: 'code' }], 60_000)
  t.strictSame(await end, { endedBy: 'code' })
  t.strictSame(
    requests.map(({ fromSequence }) => fromSequence),
    [undefined, 3, 3, 5],
  )
})

t.test("it ends at the caller's deadline, with the node's error", async t => {
  const { requests, end } = waitWith([notEnded, notEnded, notEnded], 16_000)
  await t.rejects(end, notEnded)
  t.strictSame(
    requests.map(({ timeoutMs }) => timeoutMs),
    [5000, 5000, 6000],
  )
  await t.rejects(waitWith([], 600_001).end, { code: 'INVALID_ARGUMENT' })
})
