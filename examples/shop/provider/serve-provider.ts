// Serves the mock provider over HTTP, and posts its signed webhooks to the shop.
import { createServer, type Server } from 'node:http'
import { json } from 'node:stream/consumers'
import { setTimeout } from 'node:timers/promises'
import { signatureOf } from '../webhook.ts'
import { type Charge, createMockProvider } from './mock-provider.ts'

export function createProviderServer(webhook: {
  readonly url: () => string
  readonly secret: string
}): Server {
  // Pending delays do not keep the process alive.
  const sleep = (ms: number): Promise<void> => setTimeout(ms, undefined, { ref: false })

  async function deliver(charge: Charge, delayMs: number): Promise<void> {
    await sleep(delayMs)
    const body = JSON.stringify(charge)
    const headers = { 'content-type': 'application/json', signature: signatureOf(body, webhook.secret) }
    const response = await fetch(webhook.url(), {
      method: 'POST',
      headers,
      body,
      signal: AbortSignal.timeout(15_000),
    })
    console.log(`provider: the webhook for ${charge.id} got ${response.status} ${await response.text()}`)
  }

  const provider = createMockProvider({
    sleep,
    notify: (charge, delayMs) =>
      void deliver(charge, delayMs).catch(error => console.error(`provider: a webhook failed: ${error}`)),
  })
  return createServer((request, response) => {
    json(request)
      .then(body => provider.post(request.url ?? '', body as object))
      .then(
        ({ status, retryAfter, body }) =>
          response
            .writeHead(status, retryAfter ? { 'retry-after': retryAfter } : {})
            .end(JSON.stringify(body)),
        error => response.writeHead(400).end(JSON.stringify({ error: String(error) })),
      )
  })
}
