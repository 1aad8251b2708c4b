// The payment provider reports a paid invoice. It repeats a delivery until it gets a 2xx status, and sometimes afterwards.
import { defineRoute } from 'glyn-node'
import { z } from 'glyn-node/zod'
import { verify } from '../_webhook-signature.ts'
import subscription from '../aggregates/subscription.ts'

const payment = z.object({
  customer: z.string().min(1),
  invoice: z.int().positive(),
  cents: z.int().positive(),
})

export default defineRoute({
  method: 'POST',
  path: '/webhooks/payments',
  access: 'anyone',
  async handle(request, { asApplication }) {
    const body = Buffer.from(await request.arrayBuffer())
    const eventId = verify(request.headers, body)
    if (eventId === undefined) return new Response('The signature is wrong or too old.', { status: 401 })
    const event = JSON.parse(body.toString())
    if (event.type !== 'invoice.paid') return new Response('ignored')
    const parsed = payment.safeParse(event.data)
    if (!parsed.success) return new Response(z.prettifyError(parsed.error), { status: 400 })

    const { customer, ...data } = parsed.data
    // Every delivery of one event has the same command id, so it gets the outcome of the first.
    // If the command throws a retryable error, the node answers 503.
    const options = { commandId: `payment/${eventId}`, retry: true }
    const outcome = await asApplication.execute(subscription, customer, { type: 'Pay', data }, options)
    if (outcome.type === 'accepted') return new Response('ok')
    console.error(`The payment ${eventId} of ${customer} needs your attention: ${outcome.message}`)
    return new Response(outcome.message, { status: 422 })
  },
})
