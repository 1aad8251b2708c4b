// A payment provider that misbehaves as real ones do. The name of the card selects the behaviour; see the README.
import type { ChargeRequest, ProviderResponse } from '../payments.ts'

export const cards = ['ok', 'slow', 'flaky', 'declined', 'timeout', 'silent', 'down'] as const

/** A webhook has the same fields. */
export interface Charge {
  readonly id: string
  readonly reference: string
  readonly cents: number
}

export interface MockProvider {
  post(path: string, body: object): Promise<ProviderResponse>
  /** By reference. */
  readonly charges: ReadonlyMap<string, Charge>
  /** The ids of the refunded charges. */
  readonly refunds: ReadonlySet<string>
}

export interface MockOptions {
  /** Waits in real time, or in the virtual time of a test cluster. */
  readonly sleep: (ms: number) => Promise<void>
  /** Delivers a webhook in the background after the delay. */
  readonly notify: (charge: Charge, delayMs: number) => void
}

/** A request that hangs gets its answer long after the shop's timeout. */
const hangMs = 15_000

export function createMockProvider({ sleep, notify }: MockOptions): MockProvider {
  const charges = new Map<string, Charge>()
  const chargesByKey = new Map<string, Charge>()
  const refunds = new Set<string>()
  const voided = new Set<string>()
  const attempts = new Map<string, number>()

  async function charge({ key, reference, card, cents }: ChargeRequest): Promise<ProviderResponse> {
    const attempt = (attempts.get(key) ?? 0) + 1
    attempts.set(key, attempt)
    await sleep(card === 'slow' ? 3000 : 200)
    if (card === 'down' || (card === 'flaky' && attempt <= 2))
      return { status: 503, retryAfter: '2', body: { error: 'The provider is unavailable.' } }
    let found = chargesByKey.get(key)
    if (found === undefined) {
      if (card === 'declined' || voided.has(reference))
        return { status: 402, body: { error: 'The card was declined.' } }
      found = { id: `ch-${chargesByKey.size + 1}`, reference, cents }
      charges.set(reference, found)
      chargesByKey.set(key, found)
      if (card !== 'silent') for (const delayMs of [7000, 8000]) notify(found, delayMs)
    }
    if (card === 'silent' || (card === 'timeout' && attempt <= 2)) await sleep(hangMs)
    return { status: 200, body: { id: found.id } }
  }

  async function post(path: string, body: object): Promise<ProviderResponse> {
    if (path === '/charges') return await charge(body as ChargeRequest)
    await sleep(200)
    if (path === '/voids' && 'reference' in body) {
      const reference = String(body.reference)
      voided.add(reference)
      return { status: 200, body: { id: charges.get(reference)?.id ?? null } }
    }
    if (path === '/refunds' && 'chargeId' in body) {
      refunds.add(String(body.chargeId))
      return { status: 200, body: { id: `refund-of-${body.chargeId}` } }
    }
    return { status: 404, body: { error: `The provider has no ${path}.` } }
  }

  return { post, charges, refunds }
}
