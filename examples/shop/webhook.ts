// Verifies and records the provider's webhooks.
import { createHmac, timingSafeEqual } from 'node:crypto'
import type { GlynNode } from 'glyn-node'
import order from './config/aggregates/order.ts'
import { parseReference } from './payments.ts'

export const signatureOf = (body: string, secret: string): string =>
  createHmac('sha256', secret).update(body).digest('hex')

export function isSigned(body: string, signature: string, secret: string): boolean {
  const [found, expected] = [Buffer.from(signature), Buffer.from(signatureOf(body, secret))]
  return found.length === expected.length && timingSafeEqual(found, expected)
}

/** The order ignores a charge that it already knows, so a webhook may arrive twice, and before or after the activity's result. */
export function recordWebhook(node: GlynNode, charge: { readonly id: string; readonly reference: string }) {
  const { orderId, payment } = parseReference(charge.reference)
  return node.execute(order, orderId, { type: 'RecordCharge', data: { payment, chargeId: charge.id } })
}
