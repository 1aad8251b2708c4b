// Applications in the style of the introductory samples of Emmett, Marten and Axon must give the results of a plain
// in-memory log, without any option. `differences.slow.ts` shows where they do not.
import t from 'tap'
import { seed } from '../support/seed.ts'
import { bikeRental } from './applications/bike-rental.ts'
import { giftCard } from './applications/gift-card.ts'
import { groupCheckout } from './applications/group-checkout.ts'
import { helpdesk } from './applications/helpdesk.ts'
import { questParty } from './applications/quest-party.ts'
import { shoppingCart } from './applications/shopping-cart.ts'
import { startComparison } from './compare.ts'

t.setTimeout(180_000)

const applications = { shoppingCart, groupCheckout, questParty, helpdesk, giftCard, bikeRental }

for (const [name, application] of Object.entries(applications))
  for (const nodes of [1, 3] as const)
    t.test(`${name} on ${nodes === 1 ? 'one node' : 'three nodes'} agrees with a plain log`, async t => {
      await using comparison = await startComparison(application, nodes, seed)
      t.strictSame(await comparison.live(), [], 'live')
      t.strictSame(await comparison.rebuilt(), [], 'rebuilt')
      t.strictSame(await comparison.afterFailover(), [], 'after a failover')
    })

t.test('a saga with a backlog receives each purchase before its redemptions', async t => {
  await using comparison = await startComparison(giftCard, 1, seed)
  const [{ processes }] = comparison.cluster.nodes
  await processes.pause('settlement')
  await comparison.runRound()
  await processes.resume('settlement')
  t.strictSame(await comparison.differences(), [])
})

// With the seeds 3 and 9, the node is cut off while it reads an entry.
for (const seed of [1, 3, 9])
  t.test(
    `a node that was cut off waits for all partitions when it returns, with the seed ${seed}`,
    async t => {
      await using comparison = await startComparison(helpdesk, 3, seed)
      for (let count = 0; count < 4; count += 1) t.strictSame(await comparison.afterIsolation(), [])
    },
  )
