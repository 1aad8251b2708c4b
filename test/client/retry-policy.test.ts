// The timeouts that the attempts of a client's call send to the node.
import t from 'tap'
import { retryCall } from '../../src/client/retry-policy.ts'
import { createManualClock } from '../mesh/manual-clock.ts'

t.test("the first attempt of a hedged call sends the caller's timeout, even after a stall", async t => {
  let nowMs = 0
  const clock = { ...createManualClock(), now: () => (nowMs += 2) }
  const sent = await retryCall(clock, async ({ timeoutMs }) => timeoutMs, { timeoutMs: 8000, onSilence() {} })
  t.equal(sent, 8000)
})
