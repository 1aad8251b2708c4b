// Derives idempotency keys in UUID form. Providers store these keys, so the namespaces and the encoding can never
// change: another result for the same input would repeat a payment. Fixed test vectors pin both.
import { hash } from 'node:crypto'
import { GlynError } from '../../core/errors.ts'
import type { EventEnvelope } from '../../core/events/event.ts'
import { describeThrown, truncate } from '../../core/failures/thrown-value.ts'

const namespaceOf = (uuid: string): Buffer => Buffer.from(uuid.replaceAll('-', ''), 'hex')

const eventNamespace = namespaceOf('3f0c8a52-6d1e-4b7a-9c35-e2a47d90b618')
const businessNamespace = namespaceOf('b7d2e914-05ac-4f63-8e7b-51c9f3a6d027')

/**
 * Returns the `idempotencyUuid` of a call. Unrelated clusters have the same event ids, but not the same times and
 * command ids. The cluster id cannot serve instead, because a restore changes it.
 */
export const idempotencyUuidOf = (
  idempotencyKey: string,
  { time, commandId }: Pick<EventEnvelope, 'time' | 'commandId'>,
): string => uuidV5(eventNamespace, [idempotencyKey, time, commandId])

/**
 * Derives a UUID from business data alone: `deriveUuid('charge', orderId, paymentNumber)`. Use it as the idempotency key
 * of a call that moves money. The same parts give the same UUID in every cluster and every release, even if a restored
 * cluster creates the event again. Begin with the name of the operation, so that a charge and its refund differ. A
 * number counts as its decimal string.
 *
 * Throws INVALID_ARGUMENT if there is no part, or if a part is not a string, a finite number or a bigint. Otherwise a
 * missing field would give different payments the same key.
 */
export function deriveUuid(...parts: readonly (string | number | bigint)[]): string {
  if (parts.length === 0)
    throw new GlynError(
      'INVALID_ARGUMENT',
      "deriveUuid has no arguments. Pass the data that identifies the operation, such as deriveUuid('charge', orderId)",
    )
  for (const [index, part] of parts.entries()) {
    if (typeof part === 'string' || typeof part === 'bigint' || Number.isFinite(part)) continue
    throw new GlynError(
      'INVALID_ARGUMENT',
      `deriveUuid: argument ${index + 1} is ${truncate(describeThrown(part), 120)}; allowed: a string, a finite number or a bigint`,
    )
  }
  return uuidV5(businessNamespace, parts.map(String))
}

/** Returns the name-based UUID of RFC 9562. The name is a JSON array, so that `ab, c` and `a, bc` differ. */
function uuidV5(namespace: Buffer, parts: readonly string[]): string {
  const hex = hash('sha1', Buffer.concat([namespace, Buffer.from(JSON.stringify(parts))]))
  const variant = ((Number.parseInt(hex.charAt(16), 16) & 0x3) | 0x8).toString(16)
  return `${hex.slice(0, 8)}-${hex.slice(8, 12)}-5${hex.slice(13, 16)}-${variant}${hex.slice(17, 20)}-${hex.slice(20, 32)}`
}
