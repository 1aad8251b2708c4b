// The timeouts that the attempts of a client's call send to the node.
import t from 'tap'
import { retryCall } from '../../src/client/retry-policy.ts'
import { GlynError } from '../../src/core/errors.ts'
import { createManualClock } from '../mesh/manual-clock.ts'

t.test("the first attempt of a hedged call sends the caller's timeout, even after a stall", async t => {
  let nowMs = 0
  const clock = { ...createManualClock(), now: () => (nowMs += 2) }
  const sent = await retryCall(clock, async ({ timeoutMs }) => timeoutMs, { timeoutMs: 8000, onSilence() {} })
  t.equal(sent, 8000)
})

t.test(
  'a refused command is retried rarely, and its outcome is unknown after an unanswered attempt',
  async t => {
    const refusal = new GlynError('OVERLOADED', 'too late', { details: { queueWaitMs: 9000 } })
    for (const [first, code] of [
      [refusal, 'OVERLOADED'],
      [new GlynError('NODE_NOT_RUNNING', 'no socket'), 'OVERLOADED'],
      [new GlynError('TIMEOUT', 'no response'), 'OUTCOME_UNKNOWN'],
    ] as const) {
      const clock = createManualClock()
      let attempts = 0
      const answer = retryCall(clock, () => Promise.reject(attempts++ === 0 ? first : refusal), {
        timeoutMs: 10_000,
        isCommand: true,
      })
      await Promise.all([t.rejects(answer, { code }), clock.advance(10_000)])
      t.ok(attempts >= 4 && attempts <= 8, `${attempts} attempts`)
    }
  },
)
