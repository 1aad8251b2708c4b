// Records what a state shows before and after a command, so that `given` notices code that mutates a class instance. A node
// cannot copy such an instance, so the change would bypass the events, and might reach other aggregates.
import { hasPrivateMembers } from '../core/state/empty-state-guard.ts'
import { isPlain } from '../core/state/own-state.ts'

const valuesMax = 1000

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
    add('', state, false)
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
