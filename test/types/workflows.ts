// A workflow is typed without annotations, and each mistake is an error on its own line. `types.system.ts` compiles this file.
import { defineAggregate, defineWorkflow, type GlynNode, reject } from 'glyn-node'
import { z } from 'zod'
import { same } from './same.ts'

const placed = z.object({ sku: z.string() })
const paid = z.object({ cents: z.int() })
const order = defineAggregate({
  type: 'order',
  emptyState: 0,
  commands: { Place: placed, Pay: paid },
  events: { Placed: placed, Paid: paid, Cancelled: z.object({}) },
  handle: (_state, { type, data }) => (type === 'Place' ? { type: 'Placed', data } : { type: 'Paid', data }),
  apply: state => state,
})
const count = z.strictObject({ count: z.int() })
const stock = defineAggregate({
  type: 'stock',
  emptyState: 0,
  commands: { Reserve: count },
  events: { Reserved: count },
  handle: (free, { data }) => (free < data.count ? reject('sold_out', '') : { type: 'Reserved', data }),
  apply: state => state,
})

const fulfil = defineWorkflow({
  name: 'fulfil',
  filter: { aggregates: [order], eventTypes: ['Placed', 'Paid'] },
  startOn: 'Placed',
  limits: { carrier: { rateLimit: '10/s' } },
  async run({ data }, flow) {
    same<typeof data.sku, string>()
    const payment = await flow.waitFor('Paid', { timeout: '3d' })
    const cents = payment?.data.cents
    same<typeof cents, number | undefined>()
    const outcome = await flow.try(stock, data.sku, { type: 'Reserve', data: { count: 1 } })
    if (outcome.type === 'rejected') outcome.code satisfies string
    else outcome.events[0]?.data.count satisfies number | undefined
    const sentAt = await flow.step('label', async () => new Date(), { limit: 'carrier' })
    same<typeof sentAt, string>()

    // @ts-expect-error: the field is called sku
    data.article
    // @ts-expect-error: the filter excludes this type
    await flow.waitFor('Cancelled', { timeout: '3d' })
    // @ts-expect-error: a wait needs a timeout
    await flow.waitFor('Paid', {})
    await flow.send(stock, data.sku, {
      // @ts-expect-error: the command is called Reserve
      type: 'Reserv',
      data: { count: 1 },
    })
    await flow.send(stock, data.sku, {
      type: 'Reserve',
      // @ts-expect-error: the count is a number
      data: { count: 'one' },
    })
    await flow.step('label', () => 1, {
      // @ts-expect-error: the limit is called carrier
      limit: 'courier',
    })
    return { sentAt }
  },
})

export async function resultOf(node: GlynNode): Promise<void> {
  const { state } = await node.processes.waitForEnd(fulfil.name, 'o-1')
  if (state?.status === 'finished') same<typeof state.result.sentAt, string>()
}

// A scheduled workflow needs no filter, and may have one.
defineWorkflow({
  name: 'report',
  schedule: { every: '02:00' },
  async run({ scheduledFor }, flow) {
    same<typeof scheduledFor, string>()
    await flow.step('mail', ({ idempotencyUuid }) => idempotencyUuid)
  },
})
defineWorkflow({
  name: 'collect',
  schedule: { every: '1h' },
  filter: { aggregates: [order] },
  run: async (_occurrence, flow) => (await flow.waitFor('Paid', { timeout: '1m' }))?.data.cents,
})

// A mistake in one field causes no error in the function.
defineWorkflow({
  name: 'wrong-start',
  filter: { aggregates: [order] },
  // @ts-expect-error: the event is called Placed
  startOn: 'Plcaed',
  run: async ({ data }, flow) => await flow.step('label', () => data.sku),
})
defineWorkflow({
  name: 'wrong-filter',
  // @ts-expect-error: the event is called Paid
  filter: { aggregates: [order], eventTypes: ['Placed', 'Payed'] },
  startOn: 'Placed',
  run: async ({ data }, flow) => await flow.step('label', () => data.sku),
})
defineWorkflow({
  name: 'wrong-cancellation',
  filter: { aggregates: [order] },
  startOn: 'Placed',
  // @ts-expect-error: the event is called Cancelled
  cancelOn: ['Canceled'],
  run: async ({ data }, flow) => await flow.step('label', () => data.sku),
})
defineWorkflow({
  name: 'wrong-field',
  filter: { aggregates: [order] },
  startOn: 'Placed',
  // @ts-expect-error: the field is called limits
  limit: {},
  run: async ({ data }, flow) => await flow.step('label', () => data.sku),
})
