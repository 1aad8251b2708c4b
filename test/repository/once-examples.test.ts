// The manual's recipes against double counting and double charging hold under the failures that they are written for.
import '../support/resolve-glyn-node.ts'
import { DatabaseSync } from 'node:sqlite'
import t from 'tap'
import type { Payments } from '../../examples/once/charge-once.ts'
import { copyRevenue } from '../../examples/once/count-once.ts'
import { defineAggregate } from '../../src/core/aggregate.ts'
import { onVirtualTime } from '../support/virtual-cluster.ts'

// The example imports `glyn-node`, which resolves only after the hook above is registered.
const { chargeOrders } = await import('../../examples/once/charge-once.ts')
const hourMs = 3_600_000

const order = defineAggregate({
  type: 'order',
  emptyState: {},
  handle: (_state, { type, data }: { type: 'Charged' | 'OrderPlaced'; data: { cents: number[] } }) =>
    data.cents.map(cents => ({ type, data: { cents } })),
  apply: state => state,
})

t.test('each event counts once, at whichever event the program stops', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', { aggregates: [order] })
    await node.execute('order', 'ann', { type: 'Charged', data: { cents: [1, 10, 100] } })
    await node.execute('order', 'bob', { type: 'Charged', data: { cents: [1000, 10_000] } })
    for (const failsAt of [1, 10, 100, 1000, 10_000]) {
      const db = new DatabaseSync(':memory:')
      db.exec(`
        create table revenue (customer text primary key, cents integer not null);
        create trigger crash before insert on revenue when new.cents = ${failsAt}
          begin select raise(abort, 'crash'); end`)
      await t.rejects(copyRevenue(node, db), /crash/)
      db.exec('drop trigger crash')
      await copyRevenue(node, db)
      await copyRevenue(node, db)
      t.equal(db.prepare('select sum(cents) as cents from revenue').get()?.['cents'], 11_111)
      db.close()
    }
  }),
)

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
