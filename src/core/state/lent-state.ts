// Copy-on-write access to a large state for code that may mutate it. Copying the state for each command would dominate
// the cost. The code therefore sees large objects through proxies, which record changes in an overlay. The old and new
// states share everything else.
import { type Change, ChangedObject, withChanges } from './changed-object.ts'
import { countCopied } from './copy-costs.ts'
import { LentList } from './lent-list.ts'
import { copySmall, copyState, isPlain, noteSize, type Parts, type Size, sizeOf } from './own-state.ts'

/** An overlay is merged into a new object when it exceeds this many changes, or this share of the object's values. */
const changesMax = 1024
const changesShareMax = 1 / 8
/** The limit on remembered paths of objects that the code enumerates. */
const enumeratedPathsMax = 1000

interface Use {
  readonly name: string
  /** The paths of objects that the code enumerates, and of lists that it uses. For these, a copy is faster than a proxy. */
  readonly enumeratedPaths: Set<string>
  /** True if the code's result is the next state. Otherwise, the result shares nothing with the state. */
  readonly isKept: boolean
}

/**
 * Calls the code with a state that it may mutate. If the code throws or does something that a proxy cannot support, it
 * is called again with a full copy.
 */
export function lend(state: unknown, code: (state: unknown) => unknown, use: Use): unknown {
  const small = copySmall(state)
  if (small !== undefined) return code(small.copy)
  const loan = new Loan(use)
  try {
    const result = loan.takeBack(code(loan.giveLarge(state as object, use.name)))
    if (!loan.isRefused) return result
  } catch {
    // If a proxy did not cause the error, the second call throws it again.
  }
  loan.stopLendingLists()
  return code(copyState(state, true))
}

class Loan {
  /** True if the code attempted an operation that a proxy cannot support, possibly without noticing. */
  isRefused = false
  readonly #use: Use
  readonly #lent = new Map<unknown, LentObject | LentList>()
  /** The copied parts of the state. While only the root is proxied, they cannot contain a proxy. */
  readonly #copies = new Map<unknown, 'small' | 'large'>()
  #hasLentParts = false

  constructor(use: Use) {
    this.#use = use
  }

  /** `pathOf` is called only for lists and large values. */
  give(value: object, pathOf: () => string): unknown {
    const isUsedList = Array.isArray(value) && this.#use.enumeratedPaths.has(pathOf())
    const small = isUsedList ? undefined : copySmall(value)
    if (small === undefined) return this.giveLarge(value, pathOf())
    countCopied(small.values)
    this.#copies.set(small.copy, 'small')
    return small.copy
  }

  giveLarge(value: object, path: string): unknown {
    const isEnumerated = this.#use.enumeratedPaths.has(path)
    if (!isEnumerated && Array.isArray(value))
      return this.#keep(new LentList(value, () => this.noteEnumeration(path)), path)
    if (!isEnumerated && (value instanceof ChangedObject || isPlain(value)))
      return this.#keep(new LentObject(value, path, this), path)
    if (isPlain(value) && !sizeOf(value).isLarge) return this.#giveParts(value, path)
    const copy = copyState(value, true)
    this.#copies.set(copy, 'large')
    return copy
  }

  #keep(lent: LentObject | LentList, path: string): object {
    this.#lent.set(lent.proxy, lent)
    this.#hasLentParts ||= path !== this.#use.name
    return lent.proxy
  }

  /** Does at once what enumerating a proxy would do. Large parts are still not copied. */
  #giveParts(parts: Parts, path: string): Parts {
    const own = withChanges(parts, noChanges)
    for (const key in own) {
      const part = own[key]
      if (typeof part === 'object' && part !== null) own[key] = this.give(part, () => `${path}/${key}`)
    }
    return own
  }

  /** Makes later calls copy the lists of this one, because their proxies have cost more than they saved. */
  stopLendingLists(): void {
    for (const lent of this.#lent.values()) if (lent instanceof LentList) lent.noteUse()
  }

  noteEnumeration(path: string): void {
    if (this.#use.enumeratedPaths.size >= enumeratedPathsMax) this.#use.enumeratedPaths.clear()
    this.#use.enumeratedPaths.add(path)
  }

  /** Replaces every proxy in the code's result with the value that the proxy now represents. */
  takeBack(value: unknown): unknown {
    if (typeof value !== 'object' || value === null) return value
    const lent = this.#lent.get(value)
    if (lent !== undefined)
      return this.#use.isKept ? lent.end(part => this.takeBack(part)) : copyState(value, true)
    const copied = this.#copies.get(value)
    if (copied !== undefined && !this.#hasLentParts) return value
    // Searching a large copy for proxies costs as much as copying it.
    if (copied === 'large') this.stopLendingLists()
    if (Array.isArray(value)) {
      // Without proxies, the search serves only to cache the sizes of large objects, which lists rarely hold.
      if (this.#lent.size === 0) return value
      for (let index = 0; index < value.length; index += 1) {
        const part: unknown = value[index]
        if (typeof part !== 'object' || part === null) continue
        const own = this.takeBack(part)
        if (own !== part) value[index] = own
      }
      return value
    }
    if (value instanceof Map || value instanceof Set) {
      for (const part of [...value.keys(), ...value.values()])
        if (this.takeBack(part) !== part) throw new TypeError('something that was lent is in a Map or a Set')
      return value
    }
    const parts = value as Record<string, unknown>
    let count = 0
    let hasParts = false
    for (const key in parts) {
      count += 1
      const part = parts[key]
      if (typeof part !== 'object' || part === null) continue
      hasParts = true
      const own = this.takeBack(part)
      if (own !== part) parts[key] = own
    }
    noteSize(value, count, hasParts)
    return value
  }
}

/** The proxy and the recorded changes of one object. */
class LentObject {
  readonly proxy: object
  readonly #source: Parts | ChangedObject
  readonly #path: string
  readonly #loan: Loan
  readonly #base: Parts
  readonly #size: Size
  readonly #before: ReadonlyMap<string, Change>
  /** The properties that the code has written or deleted. */
  readonly #written = new Map<string, Change>()
  /** The child objects that the code has read and may have mutated. */
  readonly #children = new Map<string, unknown>()
  readonly #handler: ProxyHandler<object>
  #whole: Parts | undefined

  constructor(source: Parts | ChangedObject, path: string, loan: Loan) {
    this.#source = source
    this.#path = path
    this.#loan = loan
    const isWhole = !(source instanceof ChangedObject) || source.isWhole
    this.#base = source instanceof ChangedObject ? (isWhole ? source.whole() : source.base) : source
    this.#before = source instanceof ChangedObject && !isWhole ? source.changes : noChanges
    this.#size = sizeOf(this.#base)
    const refuse = (): boolean => {
      loan.isRefused = true
      return false
    }
    this.#handler = {
      get: (_, key) => this.#get(key),
      set: (_, key, value) => (isKey(key) ? this.#write(key, value) : refuse()),
      ownKeys: () => this.#keys(),
      deleteProperty: (_, key) => (isKey(key) ? this.#delete(key) : refuse()),
      defineProperty: refuse,
      setPrototypeOf: refuse,
      preventExtensions: refuse,
    }
    // A proxy must report a frozen target truthfully. An unchanged object is fastest as its own target, without traps.
    const canBeTarget = Object.isExtensible(this.#base)
    if (!canBeTarget || !isWhole || this.#size.hasParts) this.#installTraps()
    const target = canBeTarget ? this.#base : (Object.create(Object.getPrototypeOf(this.#base)) as object)
    this.proxy = new Proxy(target, this.#handler)
  }

  /** Returns the object with the code's changes. */
  end(): unknown {
    for (const [key, change] of this.#written)
      if (change !== 'deleted')
        this.#written.set(key, { ...change, value: this.#loan.takeBack(change.value) })
    for (const [key, child] of this.#children) {
      const value = this.#loan.takeBack(child)
      const before = this.#find(key)
      if (before !== undefined && before !== 'deleted' && before.value !== value)
        this.#written.set(key, { value, isLast: before.isLast })
    }
    this.#children.clear()
    if (this.#written.size === 0) return this.#source
    const changes = this.#changes()
    const { isLarge, count } = this.#size
    return isLarge && changes.size <= Math.min(changesMax, count * changesShareMax)
      ? new ChangedObject(this.#base, changes)
      : withChanges(this.#base, changes)
  }

  #changes(): ReadonlyMap<string, Change> {
    const changes = new Map(this.#before)
    for (const [key, change] of this.#written) {
      const isNowhere = change === 'deleted' && !Object.hasOwn(this.#base, key)
      if (isNowhere || (isLast(change) && !isLast(changes.get(key)))) changes.delete(key)
      if (!isNowhere) changes.set(key, change)
    }
    return changes
  }

  #find(key: string): Change | undefined {
    const change = this.#written.get(key) ?? this.#before.get(key)
    if (change !== undefined) return change
    return Object.hasOwn(this.#base, key) ? { value: this.#base[key], isLast: false } : undefined
  }

  #has(key: string): boolean {
    const found = this.#find(key)
    return found !== undefined && found !== 'deleted'
  }

  #get(key: string | symbol): unknown {
    const found = isKey(key) ? this.#find(key) : undefined
    if (!isKey(key) || found === undefined || found === 'deleted')
      return (Object.getPrototypeOf(this.#base) as Parts | null)?.[key as string]
    const { value } = found
    if (typeof value !== 'object' || value === null || this.#written.has(key)) return value
    const known = this.#children.get(key)
    if (known !== undefined) return known
    const child = this.#loan.give(value, () => `${this.#path}/${this.#size.isLarge ? '*' : key}`)
    this.#children.set(key, child)
    return child
  }

  #write(key: string, value: unknown): boolean {
    const before = this.#find(key)
    const isBack = before === 'deleted' && Object.hasOwn(this.#base, key)
    if (isBack) this.#written.delete(key)
    this.#change(key, { value, isLast: isBack || isLast(before) })
    return true
  }

  #delete(key: string): boolean {
    if (this.#has(key)) this.#change(key, 'deleted')
    return true
  }

  #change(key: string, change: Change): void {
    this.#written.set(key, change)
    this.#children.delete(key)
    this.#whole = undefined
    if (this.#handler.has === undefined) this.#installTraps()
  }

  #keys(): (string | symbol)[] {
    this.#loan.noteEnumeration(this.#path)
    if (this.#written.size > 0) this.#whole ??= withChanges(this.#base, this.#changes())
    else if (this.#source instanceof ChangedObject) this.#whole = this.#source.whole()
    return Reflect.ownKeys(this.#whole ?? this.#base)
  }

  /** Installs the traps that report properties from the overlay instead of the target. */
  #installTraps(): void {
    this.#handler.has = (target, key) =>
      isKey(key) && this.#has(key) ? true : key in (Object.getPrototypeOf(target) ?? {})
    this.#handler.getOwnPropertyDescriptor = (_, key) =>
      isKey(key) && this.#has(key)
        ? { value: this.#get(key), writable: true, enumerable: true, configurable: true }
        : undefined
  }
}

const noChanges: ReadonlyMap<string, Change> = new Map()

const isLast = (change: Change | undefined): boolean =>
  change !== undefined && change !== 'deleted' && change.isLast

/** Excludes symbols and `__proto__`, whose assignment is not a plain write of data. */
const isKey = (key: string | symbol): key is string => typeof key === 'string' && key !== '__proto__'
