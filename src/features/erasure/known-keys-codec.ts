// The JSON form in which members exchange keys. The mesh encrypts it in transit.

import { checkAggregateKey } from '../../core/aggregate/names.ts'
import { GlynError } from '../../core/errors.ts'
import type { KnownKeys, SubjectKey } from '../../store/key-store.ts'
import { keyBytes } from '../../store/sealing-key.ts'

/** The inverse of {@link parseKnownKeys}. */
export const formatKnownKeys = ({ keys, forgotten }: KnownKeys) => ({
  keys: keys.map(({ id, subject, aggregate, key }) => ({
    id,
    subject,
    aggregate: { type: aggregate.type, id: aggregate.id },
    key: key === null ? null : Buffer.from(key).toString('base64url'),
  })),
  forgotten,
})

/** Throws INVALID_ARGUMENT. */
export function parseKnownKeys(value: unknown): KnownKeys {
  const { keys, forgotten } = (value ?? {}) as Readonly<Record<string, unknown>>
  if (!Array.isArray(keys) || !Array.isArray(forgotten)) throw invalid('keys and forgotten')
  if (!forgotten.every(isReference)) throw invalid('forgotten')
  return { keys: keys.map(parseKey), forgotten }
}

function parseKey(value: unknown): SubjectKey {
  const { id, subject, aggregate, key } = (value ?? {}) as Readonly<Record<string, unknown>>
  if (typeof id !== 'string' || !idPattern.test(id)) throw invalid('id')
  if (!isReference(subject)) throw invalid('subject')
  const { type, id: aggregateId } = (aggregate ?? {}) as SubjectKey['aggregate']
  checkAggregateKey({ type, id: aggregateId })
  if (key !== null && typeof key !== 'string') throw invalid('key')
  const bytes = key === null ? null : new Uint8Array(Buffer.from(key, 'base64url'))
  if (bytes !== null && bytes.length !== keyBytes) throw invalid('key')
  return { id, subject, aggregate: { type, id: aggregateId }, key: bytes }
}

const isReference = (value: unknown): value is string =>
  typeof value === 'string' && referencePattern.test(value)

const idPattern = /^[A-Za-z0-9_-]{22}$/
const referencePattern = /^[A-Za-z0-9_-]{43}$/

const invalid = (what: string): GlynError =>
  new GlynError('INVALID_ARGUMENT', `keys from another node: ${what} cannot be read`)
