// A handler that posts each event to a URL, and signs it so that the receiver can check the sender.
import { createHmac } from 'node:crypto'
import { defineHandler } from 'glyn-node'

export const toWebhook = (url: string, secret: string) =>
  defineHandler({
    name: 'webhook',
    filter: { aggregateTypes: ['order'] },
    async handle(event, { idempotencyUuid, signal }) {
      const body = JSON.stringify(event)
      const response = await fetch(url, {
        method: 'POST',
        headers: {
          'content-type': 'application/json',
          'idempotency-key': idempotencyUuid,
          'x-signature': createHmac('sha256', secret).update(body).digest('hex'),
        },
        body,
        redirect: 'error',
        signal,
      })
      await response.body?.cancel()
      if (!response.ok) throw new Error(`the webhook answered with status ${response.status}`)
    },
  })
