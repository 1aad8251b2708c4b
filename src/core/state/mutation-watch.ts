// Notices code that mutates a class instance which the node could not copy for it. The change then bypasses the events, and
// may reach other aggregates. It is reported and not refused, because it may be a harmless cache.
import { hasPrivateMembers } from './empty-state-guard.ts'
import { copySmall, isPlain } from './own-state.ts'

/** After this many calls, only a sample is checked. The interval is prime, so that it does not follow a pattern of commands. */
const firstCalls = 1000
const sampleInterval = 211
const valuesMax = 1000

export class MutationWatch {
  /** The first command or event type whose code has changed the original state. */
  found: string | undefined
  #calls = 0

  /** Runs code that must leave `state` as it is. */
  run(state: unknown, name: string, code: () => unknown): unknown {
    this.#calls += 1
    const isDue = this.#calls <= firstCalls || this.#calls % sampleInterval === 0
    if (!isDue || this.found !== undefined) return code()
    const before = contentOf(state)
    // A large state is not worth many attempts.
    if (before.size === 0) this.#calls = Math.max(this.#calls, firstCalls)
    try {
      return code()
    } finally {
      if (hasChanged(state, before)) this.found = name
    }
  }
}

/** A value that was undefined does not count, because that is how a cache starts. */
export function hasChanged(state: unknown, before: ReadonlyMap<string, unknown>): boolean {
  const after = before.size === 0 ? before : contentOf(state)
  return before.entries().some(([path, value]) => value !== undefined && !Object.is(value, after.get(path)))
}

/** Returns the visible values of a state by path, or none if the state is large or unreadable. */
export function contentOf(state: unknown): ReadonlyMap<string, unknown> {
  const content = new Map<string, unknown>()
  function add(path: string, value: unknown, isComputed: boolean): void {
    if (content.size > valuesMax) throw new RangeError('the state is too large')
    content.set(path, Object(value) === value ? typeof value : value)
    if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return
    // A getter may return a new instance, whose getters would never end.
    const computed = isComputed ? undefined : computedOf(value)
    const isList = Array.isArray(value) || value instanceof Map || value instanceof Set
    let count = 0
    for (const part of computed ?? (isList ? value : Object.values(value)))
      add(`${path}/${count++}`, part, isComputed || computed !== undefined)
    if (isList || isPlain(value)) content.set(path, count)
  }
  try {
    const small = copySmall(state)
    if (small !== undefined) add('', small.copy, false)
  } catch {
    // A `toJSON` or a getter that throws does not keep the code from working.
    content.clear()
  }
  return content
}

/** Returns what an instance shows of its hidden members. */
function computedOf(value: object): readonly unknown[] | undefined {
  if ('toJSON' in value && typeof value.toJSON === 'function') return [value.toJSON()]
  const prototype: object | null = Object.getPrototypeOf(value)
  if (Array.isArray(value) || Symbol.toStringTag in value || !hasPrivateMembers(prototype)) return undefined
  const members = Object.values(Object.getOwnPropertyDescriptors(prototype))
  return [...members.map(({ get }) => get?.call(value)), ...Object.values(value)]
}
