// The reason of a failure reaches the caller, whatever user code throws. A useless Retry-After leaves the backoff in place.
import t from 'tap'
import {
  defineAggregate,
  defineProcess,
  defineQuery,
  PermanentError,
  RetryAfterError,
} from '../../../src/index.ts'
import { eventsOf, givenActivity, givenEvents, givenProcess } from '../../../src/testing/index.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { charge, order, pay, payAll, record, startShop, untilSeen } from './orders.ts'

const bare = (): object => Object.assign(Object.create(null), { status: 409, message: 'declined' })
const fail = (): never => {
  throw new Error('the call failed', { cause: bare() })
}
const reason = 'the call failed: declined (status: 409)'
const onGiveUp = ({ aggregate }, { message }) => record(aggregate.id, message)
const paid = eventsOf(order, 'o1', [{ type: 'Pay', data: {} }])

t.test('onGiveUp receives the reason for any thrown value', t =>
  onVirtualTime(t, async world => {
    const { proxy, revoke } = Proxy.revocable({}, {})
    revoke()
    const cases = {
      object: [bare(), 'declined (status: 409)'],
      cause: [new Error('the call failed', { cause: bare() }), reason],
      permanent: [new PermanentError('the call failed', { cause: bare() }), reason],
      later: [new RetryAfterError('1s', 'the call failed', { cause: bare() }), reason],
      nothing: [undefined, 'undefined'],
      revoked: [proxy, 'a value that cannot be read'],
    }
    const handle = ({ aggregate }) => Promise.reject(cases[aggregate.id][0])
    const node = await startShop(world, charge({ handle, giveUpAfter: '2s', timeoutMs: 1000, onGiveUp }))
    await payAll(node, Object.keys(cases))
    for (const [id, [, text]] of Object.entries(cases))
      t.same(await untilSeen(world, node, id, 2), ['Pay', `Record ${text}`])
  }),
)

t.test('the caller of a command receives the reason that its aggregate threw', t =>
  onVirtualTime(t, async world => {
    const aggregates = [
      defineAggregate({ ...order, type: 'in_handle', handle: fail }),
      defineAggregate({ ...order, type: 'in_apply', apply: fail }),
    ]
    const node = await world.start('a', { aggregates })
    for (const { type } of aggregates)
      await t.rejects(node.execute(type, 'o1', { type: 'Pay', data: {} }), {
        code: 'AGGREGATE_FAILED',
        message: reason,
      })
  }),
)

t.test('the test helpers report the reason as a node does', async t => {
  const query = defineQuery({ name: 'orders', handle: fail, answer: { all: () => null } })
  await t.rejects(givenEvents(query, paid).answer('all', {}), { message: reason })
  const process = defineProcess({ name: 'pay', correlate: () => 'one', emptyState: null, react: fail })
  await t.rejects(async () => givenProcess(process, []).when(paid), { message: reason })
  const activity = givenActivity(charge({ handle: fail, onGiveUp }))
  await t.rejects(activity.when(paid))
  await activity.whenGivenUp('dropped')
  activity.thenSent(record('o1', reason))
})

for (const [what, when] of [
  ['zero', () => '0'],
  ['a duration of zero', () => '0s'],
  ['an HTTP date in the past', (nowMs: number) => new Date(nowMs - 5000).toUTCString()],
  ['the present', (nowMs: number) => new Date(nowMs)],
  ['an object', bare],
] as const)
  t.test(`the backoff grows if Retry-After is ${what}`, t =>
    onVirtualTime(t, async world => {
      const startedMs: number[] = []
      function handle() {
        startedMs.push(world.clock.wallTime())
        throw new RetryAfterError(when(world.clock.wallTime()) as string, 'busy')
      }
      const node = await startShop(world, charge({ handle }))
      await pay(node, 'o1')
      await world.until(() => startedMs.length >= 5, 'the fifth call')
      t.same(
        startedMs.slice(1, 5).map((ms, index) => Math.round((ms - startedMs[index]) / 100)),
        [1, 2, 4, 8],
      )
      t.match(await node.status(), { reactions: [{ lastError: { message: /^busy$/ } }] })
    }),
  )
