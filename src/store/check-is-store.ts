// Checks the shape of a custom store, which may be written in JavaScript.
import { GlynError } from '../core/errors.ts'
import type { Store } from './row-store.ts'
import { refusalWith } from './shared-store-refusal.ts'

const members = { location: 'string', read: 'function', write: 'function', close: 'function' } as const

/** Throws INVALID_ARGUMENT, or STORE_FORMAT for a store of an earlier release. `name` begins the message. */
export function checkIsStore(name: string, value: unknown): Store {
  const found = Object(value) as Readonly<Record<string, unknown>>
  const absent = Object.entries(members).flatMap(([key, type]) => (typeof found[key] === type ? [] : [key]))
  if (absent.length === 0) return value as Store
  if (typeof found['readLog'] !== 'function')
    throw new GlynError(
      'INVALID_ARGUMENT',
      `${name} lacks ${absent.join(', ')}; allowed: an object that implements Store. See docs/operate/stores.md#write-your-own-store`,
    )
  throw refusalWith(
    `${name} is`,
    "await backUpSharedStore(store, { file: 'moved.backup', topic, scope, partitions })",
  )
}
