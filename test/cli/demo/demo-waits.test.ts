// The waits of `glyn-node demo` have deadlines, and end when it is interrupted.
import t from 'tap'
import { until } from '../../../src/cli/demo/within.ts'
import { GlynError } from '../../../src/core/errors.ts'

const wait = { what: 'a leader', ms: 600_000, signal: new AbortController().signal }

t.test('until polls past false and past a retryable error, but not past any other', async t => {
  const answers = [false, new GlynError('UNAVAILABLE', 'no leader'), true]
  await until(async () => {
    const answer = answers.shift()
    if (answer instanceof Error) throw answer
    return answer
  }, wait)
  t.same(answers, [])
  await t.rejects(
    until(() => Promise.reject(new Error('broken')), wait),
    { message: 'broken' },
  )
})

t.test('until ends at its deadline, or with the reason of its signal', async t => {
  const never = () => false
  await t.rejects(until(never, { ...wait, ms: 1 }), { code: 'TIMEOUT', message: /waiting for a leader/ })
  const signal = AbortSignal.abort(new Error('interrupted'))
  await t.rejects(until(never, { ...wait, signal }), { message: 'interrupted' })
})
