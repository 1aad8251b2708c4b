// Signs and verifies webhooks in the format of Standard Webhooks. For another format, use your provider's library.
import { createHmac, timingSafeEqual } from 'node:crypto'

const toleranceSeconds = 300
const keyBytesMin = 24

function signatureOf(id: string, timestamp: string, body: Uint8Array): string {
  const key = Buffer.from((process.env['WEBHOOK_SECRET'] ?? '').replace(/^whsec_/, ''), 'base64')
  if (key.length < keyBytesMin)
    throw new Error(
      `Set WEBHOOK_SECRET to the provider's signing secret: at least ${keyBytesMin} bytes, in base64.`,
    )
  return `v1,${createHmac('sha256', key).update(`${id}.${timestamp}.`).update(body).digest('base64')}`
}

/** Returns the headers that a provider sends. */
export function sign(id: string, body: string, timeMs = Date.now()): Record<string, string> {
  const timestamp = String(Math.floor(timeMs / 1000))
  const signature = signatureOf(id, timestamp, Buffer.from(body))
  return { 'webhook-id': id, 'webhook-timestamp': timestamp, 'webhook-signature': signature }
}

/** Returns the id of the provider's event, or undefined if the signature is wrong or old. */
export function verify(headers: Headers, body: Uint8Array): string | undefined {
  const id = headers.get('webhook-id') ?? ''
  const timestamp = headers.get('webhook-timestamp') ?? ''
  const expected = Buffer.from(signatureOf(id, timestamp, body))
  // While a provider rotates its secret, it sends several signatures.
  const isSigned = (headers.get('webhook-signature') ?? '')
    .split(' ')
    .map(signature => Buffer.from(signature))
    .some(signature => signature.length === expected.length && timingSafeEqual(signature, expected))
  return isSigned && Math.abs(Date.now() / 1000 - Number(timestamp)) <= toleranceSeconds ? id : undefined
}
