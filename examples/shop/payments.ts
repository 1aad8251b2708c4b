// The shop's client of the payment provider. It turns HTTP statuses into the errors that control an activity's retries.
import { PermanentError, RetryAfterError } from 'glyn-node'

export interface ChargeRequest {
  /** The idempotency key. The provider charges each key at most once. */
  readonly key: string
  /** The shop's name for the payment, which lookups and webhooks use. */
  readonly reference: string
  readonly card: string
  readonly cents: number
}

export interface Payments {
  /** Returns the id of the charge. */
  charge(request: ChargeRequest, signal: AbortSignal): Promise<string>
  /** Returns the id of the reference's charge. If it has none, a request that is still under way cannot charge it any more. */
  findOrVoid(reference: string, signal: AbortSignal): Promise<string | null>
  /** Returns the id of the refund, which is the same for every call with this charge. */
  refund(chargeId: string, signal: AbortSignal): Promise<string>
}

export const referenceOf = (orderId: string, payment: number): string => `${orderId}/${payment}`

export function parseReference(reference: string): { readonly orderId: string; readonly payment: number } {
  const slash = reference.lastIndexOf('/')
  return { orderId: reference.slice(0, slash), payment: Number(reference.slice(slash + 1)) }
}

/** Sends one request to the provider. The tests replace it with a direct call of the mock. */
export type Post = (path: string, body: object, signal: AbortSignal) => Promise<ProviderResponse>

export interface ProviderResponse {
  readonly status: number
  readonly retryAfter?: string | null
  readonly body: { readonly id?: string | null; readonly error?: string }
}

export function createPayments(post: Post): Payments {
  async function call<Id extends string | null>(
    path: string,
    request: object,
    signal: AbortSignal,
  ): Promise<Id> {
    const { status, retryAfter, body } = await post(path, request, signal)
    if (status === 200) return body.id as Id
    const message = body.error ?? `The provider answered with ${status}.`
    // Only this status proves that no money has moved.
    if (status === 402) throw new PermanentError(message)
    throw new RetryAfterError(retryAfter, message)
  }
  return {
    charge: (request, signal) => call('/charges', request, signal),
    findOrVoid: (reference, signal) => call('/voids', { reference }, signal),
    refund: (chargeId, signal) => call('/refunds', { chargeId }, signal),
  }
}

export const payments = createPayments(async (path, body, signal) => {
  const url = process.env['PROVIDER_URL']
  if (url === undefined) throw new Error('Set PROVIDER_URL to the address of the payment provider.')
  const headers = { 'content-type': 'application/json' }
  const response = await fetch(url + path, { method: 'POST', headers, body: JSON.stringify(body), signal })
  return {
    status: response.status,
    retryAfter: response.headers.get('retry-after'),
    body: (await response.json()) as ProviderResponse['body'],
  }
})
