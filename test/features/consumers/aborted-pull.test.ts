// A pull ends with its caller or its node, even if there is no member to ask.
import t from 'tap'
import { createPullApi } from '../../../src/features/consumers/pull-events.ts'

for (const [what, error] of [
  ['caller', { name: 'AbortError' }],
  ['node', { code: 'SHUTTING_DOWN' }],
] as const)
  t.test(`when its ${what} ends`, async t => {
    const ends = { caller: new AbortController(), node: new AbortController() }
    let waits = 0
    const { pull } = createPullApi({
      clock: { now: () => 1000 * waits },
      list: { find: async () => ({ name: 'mail' }) },
      leaders: {
        peers: () => [],
        async waitForAny() {
          waits += 1
          ends[what].abort()
        },
      },
      closed: ends.node.signal,
    })
    await t.rejects(pull('mail', { signal: ends.caller.signal }), error)
    t.equal(waits, 1)
  })
