// The manual's recipe against double charging holds under the failures that it is written for.
import '../support/resolve-glyn-node.ts'
import t from 'tap'
import type { Payments } from '../../examples/once/charge-once.ts'
import { defineAggregate } from '../../src/core/aggregate/aggregate.ts'
import { deriveUuid } from '../../src/index.ts'
import { givenActivity } from '../../src/testing/index.ts'
import { onVirtualTime } from '../support/virtual-cluster.ts'

// The example imports `glyn-node`, which resolves only after the hook above is registered.
const { chargeOrders } = await import('../../examples/once/charge-once.ts')
const { chargePayments, cutover } = await import('../../examples/once/switch-key.ts')
const hourMs = 3_600_000

const order = defineAggregate({
  type: 'order',
  emptyState: {},
  handle: (_state, { type, data }: { type: 'OrderPlaced'; data: { cents: number[] } }) =>
    data.cents.map(cents => ({ type, data: { cents } })),
  apply: state => state,
})

for (const [when, outageMs] of [
  ['at once, before the search finds the charge', 0],
  ['after the provider has forgotten the key', 25 * hourMs],
] as const)
  t.test(`a charge whose response is lost is not repeated by a retry ${when}`, t =>
    onVirtualTime(t, async world => {
      const charges: { reference: string; idempotencyKey: string; atMs: number }[] = []
      const ageOf = ({ atMs }: { atMs: number }): number => world.clock.wallTime() - atMs
      let attempts = 0
      const payments: Payments = {
        async hasCharge(reference) {
          attempts += 1
          return charges.some(one => one.reference === reference && ageOf(one) > hourMs)
        },
        async charge({ reference, idempotencyKey }) {
          if (charges.some(one => one.idempotencyKey === idempotencyKey && ageOf(one) < 24 * hourMs)) return
          charges.push({ reference, idempotencyKey, atMs: world.clock.wallTime() })
          world.turnCalendar(outageMs)
          throw new Error('the response was lost')
        },
      }
      const node = await world.start('a', { aggregates: [order], handlers: [chargeOrders(payments)] })
      await world.advance(5000)
      await node.execute('order', 'ann', { type: 'OrderPlaced', data: { cents: [500] } })
      await world.advance(60_000)
      t.equal(attempts, 2)
      t.equal(charges.length, 1)
    }),
  )

t.test('after a cutover, earlier events keep the old key, and later ones get the new key', async t => {
  const keys: string[] = []
  const requested = (payment: number, timeMs: number) => ({
    aggregate: { type: 'order', id: 'o-1' },
    type: 'PaymentRequested',
    data: { payment, cents: 500 },
    time: new Date(timeMs).toISOString(),
  })
  const activity = givenActivity(chargePayments(async ({ key }) => void keys.push(key)))
  await activity.when([requested(1, Date.parse(cutover) - 1), requested(2, Date.parse(cutover))])
  t.strictSame(keys, ['charge:order/o-1/1', deriveUuid('charge', 'o-1', 2)])
})
