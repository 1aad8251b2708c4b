// Calls an aggregate's code with a frozen state. In sloppy mode, as in lodash, a write to a frozen object is ignored without
// an error. A sample of the calls is therefore repeated with a proxy that notices every write.
import { freezeState, isObject } from './frozen-state.ts'

/** After this many calls of each kind, only a sample is repeated. The interval is prime, so that it follows no pattern. */
const firstCalls = 20
const sampleInterval = 211
/** Without schemas, callers can invent command types. */
const kindsMax = 1000

interface Sampling {
  readonly callsByKind: Map<string, number>
  checksAll: boolean
}

const samplings = new WeakMap<object, Sampling>()

function samplingOf(definition: object): Sampling {
  let sampling = samplings.get(definition)
  if (sampling === undefined) {
    sampling = { callsByKind: new Map(), checksAll: false }
    samplings.set(definition, sampling)
  }
  return sampling
}

/** Repeats every later call of this definition, so that its result does not depend on the sample. */
export function checkAllCalls(definition: object): void {
  samplingOf(definition).checksAll = true
}

function isSampled(definition: object, kind: string): boolean {
  const { callsByKind, checksAll } = samplingOf(definition)
  const calls = (callsByKind.get(kind) ?? 0) + 1
  if (callsByKind.size >= kindsMax) callsByKind.clear()
  callsByKind.set(kind, calls)
  return checksAll || calls <= firstCalls || calls % sampleInterval === 0
}

/**
 * Returns the result of `code`. If the code writes to the state, throws a TypeError with the stack of that write. `kind` is
 * the command or event type. `repeat` replaces `code` in the second call, and must have no effects.
 */
export function callFrozen(
  definition: object,
  kind: string,
  state: unknown,
  code: (state: unknown) => unknown,
  repeat = code,
): unknown {
  freezeState(state)
  let result: unknown
  try {
    result = code(state)
  } catch (error) {
    throw findWrite(state, repeat) ?? error
  }
  // Code that mutates usually returns the state that it received.
  const write = isSampled(definition, kind) || result === state ? findWrite(state, repeat) : undefined
  if (write === undefined) return result
  checkAllCalls(definition)
  throw write
}

function findWrite(state: unknown, code: (state: unknown) => unknown): TypeError | undefined {
  let write: TypeError | undefined
  const proxies = new Map<object, object>()

  function refuse(_: object, key: string | symbol): never {
    const error = new TypeError(
      `the code changes ${JSON.stringify(String(key))} in the state, which frozenState forbids. Build a new object or array instead, or set frozenState: false`,
    )
    Error.captureStackTrace(error, refuse)
    write ??= error
    throw error
  }

  // An assignment arrives at `defineProperty`.
  const handler: ProxyHandler<object> = {
    get: (target, key) => watch(Reflect.get(target, key)),
    defineProperty: refuse,
    deleteProperty: refuse,
    // Freezing, as Immer does, would go on to redefine each property, which is no mutation.
    preventExtensions: () => false,
  }

  function watch(value: unknown): unknown {
    if (!isObject(value)) return value
    // A proxy of the frozen object itself could not return proxies of its parts.
    const proxy = proxies.get(value) ?? new Proxy(Array.isArray(value) ? [...value] : { ...value }, handler)
    proxies.set(value, proxy)
    return proxy
  }

  try {
    code(watch(state))
  } catch {
    // Only a write counts. Other errors repeat that of the first call, or come from the proxy, as in `structuredClone`.
  }
  return write
}
