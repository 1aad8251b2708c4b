// Shares a state between calls instead of copying it, for aggregates with `frozenState`. Only the new parts of each state
// are frozen, so a command costs what it changes.
import { isPlain, type Parts } from './own-state.ts'

/** States that are frozen at every depth. `Object.isFrozen` tells that only of the outermost object. */
const frozenStates = new WeakSet<object>()

/** Freezes a state, and skips what it shares with the state `before`. Throws a TypeError if a part cannot be frozen. */
export function freezeState(state: unknown, before?: unknown): unknown {
  if (!isObject(state) || frozenStates.has(state)) return state
  freezeNew(state, isObject(before) && frozenStates.has(before) ? before : undefined, null)
  frozenStates.add(state)
  return state
}

export const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null

function freezeNew(value: object, before: unknown, field: string | null): void {
  if (Array.isArray(value)) freezeItems(value, Array.isArray(before) ? before : [], field)
  else if (isPlain(value)) freezeFields(value, isObject(before) && isPlain(before) ? before : {})
  else {
    // The content of a Map, a Date or a private member would stay mutable.
    throw new TypeError(
      `the state has an instance of ${value.constructor?.name || 'a class'}${field === null ? '' : ` in ${JSON.stringify(field)}`}, which cannot be frozen. Use plain objects and arrays, or set frozenState: false`,
    )
  }
  Object.freeze(value)
}

function freezeFields(value: Parts, before: Parts): void {
  for (const key in value) {
    const part = value[key]
    if (!isObject(part) || part === before[key]) continue
    freezeNew(part, Object.hasOwn(before, key) ? before[key] : undefined, key)
  }
}

function freezeItems(list: readonly unknown[], before: readonly unknown[], field: string | null): void {
  // V8 copies a frozen array at once, but reads its single items ten times more slowly.
  const [items, known] = [[...list], [...before]]
  // The items behind an insertion or a removal have moved by this distance.
  const shift = known.length - items.length
  for (let index = 0; index < items.length; index += 1) {
    const item = items[index]
    if (!isObject(item) || item === known[index]) continue
    if (index + shift < 0 || item !== known[index + shift]) freezeNew(item, known[index], field)
  }
}
