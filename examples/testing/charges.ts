// An activity that charges a card, tested by itself and then in the simulator with a fake provider.
import assert from 'node:assert/strict'
import test from 'node:test'
import { defineActivity, defineAggregate, send } from 'glyn-node'
import { eventsOf, givenActivity, type SimulatedOutside, simulate } from 'glyn-node/testing'
import { z } from 'glyn-node/zod'

/** Charges a card once per key. */
type Provider = (key: string) => Promise<void>

const order = defineAggregate({
  type: 'order',
  emptyState: { status: 'New' },
  commands: { Pay: z.object({}), Paid: z.object({}), Unknown: z.object({}) },
  handle: (_state, command) => command,
  apply: (_state, event) => ({ status: event.type }),
})

const chargeWith = (provider: Provider) =>
  defineActivity({
    name: 'charge',
    filter: { aggregates: [order], eventTypes: ['Pay'] },
    giveUpAfter: '20h',
    async handle({ aggregate }) {
      await provider(aggregate.id)
      return send(order, aggregate.id, { type: 'Paid', data: {} })
    },
    onGiveUp: ({ aggregate }) => send(order, aggregate.id, { type: 'Unknown', data: {} }),
  })

test('the outcome is unknown if the provider stays down', async () => {
  const given = givenActivity(chargeWith(() => Promise.reject(new Error('down'))))
  await assert.rejects(given.when(eventsOf(order, 'o-1', [{ type: 'Pay', data: {} }])), /down/)
  await given.whenGivenUp('expired')
  given.thenSent(send(order, 'o-1', { type: 'Unknown', data: {} }))
})

test('every paid order was charged, whatever fails', async () => {
  const charged = new Set<string>()
  const fakeProvider =
    (outside: SimulatedOutside): Provider =>
    async key => {
      await outside.pause(outside.dice.between(10, 2000))
      charged.add(key)
      if (!outside.isHealed && outside.dice.chance(0.3)) throw new Error('the response was lost')
    }
  let orders = 0
  const report = await simulate({
    seed: 1,
    seconds: 3,
    aggregates: [order],
    handlers: outside => [chargeWith(fakeProvider(outside))],
    async workload(client) {
      orders += 1
      await client.execute(order, `o-${orders}`, { type: 'Pay', data: {} })
      await client.pause(200)
    },
    invariants: [
      {
        name: 'paid orders are charged',
        check: ({ states }) =>
          [...states<{ status: string }>('order')].find(
            ([id, { status }]) => status === 'Paid' && !charged.has(id),
          )?.[0] ?? null,
      },
    ],
  })
  assert.equal(report.violation, null)
  assert.equal(report.activities.results, orders)
})
