// All aggregates of a type share the class instances in its `emptyState`. Code may compare such instances by identity, so
// they are copied only once the code has mutated one. That first mutation is moved to a copy, and undone in the original.

import { indexesAfter, tokensOf } from '../code/source-tokens.ts'
import { differenceOf } from '../history/retention.ts'
import { copyState, isPlain, mutablePrototypes } from './own-state.ts'

/** An instance with its original fields. `path` has the objects that contain it, and the instance itself. */
type Watched = { readonly instance: object; readonly fields: unknown; readonly path: readonly object[] }

const watchedByState = new WeakMap<object, readonly Watched[]>()

/** Calls an aggregate's code, and leaves the instances in `emptyState` as they were. */
export function guardEmptyState(emptyState: unknown, code: () => unknown): unknown {
  if (typeof emptyState !== 'object' || emptyState === null) return code()
  let watched = watchedByState.get(emptyState)
  if (watched === undefined) {
    watched = findInstances(emptyState, [])
    watchedByState.set(emptyState, watched)
  }
  if (watched.length === 0) return code()
  let result: unknown
  try {
    result = code()
  } finally {
    const changed = watched.filter(({ instance, fields }) => differenceOf({ ...instance }, fields) !== null)
    for (const part of changed.flatMap(({ path }) => path))
      mutablePrototypes.add(Object.getPrototypeOf(part) ?? Object.prototype)
    if (changed.length > 0) result = copyState(result, true)
    for (const { instance, fields } of changed) {
      for (const key of Object.keys(instance)) Reflect.deleteProperty(instance, key)
      Object.assign(instance, copyState(fields, true))
    }
  }
  return result
}

/** Lists inner instances first, because restoring an outer one copies them. */
function findInstances(value: unknown, outer: readonly object[]): readonly Watched[] {
  if (typeof value !== 'object' || value === null || outer.includes(value)) return []
  const isInstance = !Array.isArray(value) && !isPlain(value)
  const parts: readonly unknown[] = Object.values(value)
  // A function in a field may be bound to the original, and a frozen instance cannot be restored.
  const isBound = parts.some(part => typeof part === 'function')
  if (isInstance && (isBound || Object.isFrozen(value) || hasPrivateMembers(Object.getPrototypeOf(value))))
    return []
  const path = [...outer, value]
  const inner = parts.flatMap(part => findInstances(part, path))
  return isInstance ? [...inner, { instance: value, fields: copyState({ ...value }, true), path }] : inner
}

/** The functions through which TypeScript and esbuild reach private members in an older language. A bundler may number them. */
const compiledAccess = /^__(private(Get|Set|Add|Method|Wrapper)|classPrivateField(Get|Set))[$\d]*$/
const privateByPrototype = new WeakMap<object, boolean>()

/** A copy would lack these members. JavaScript has no reflection on them, so only the tokens of a class reveal them. */
export function hasPrivateMembers(prototype: object | null): boolean {
  if (prototype === null || prototype === Object.prototype) return false
  let result = privateByPrototype.get(prototype)
  if (result === undefined) {
    const tokens = tokensOf(String(prototype.constructor))
    const ofClass = indexesAfter(tokens, 'static').map(index => tokens[index])
    result =
      tokens.some(
        token => (token.startsWith('#') && !ofClass.includes(token)) || compiledAccess.test(token),
      ) ||
      indexesAfter(tokens, '[', 'native', 'code', ']').length > 0 ||
      hasPrivateMembers(Object.getPrototypeOf(prototype))
    privateByPrototype.set(prototype, result)
  }
  return result
}
