// The node that a test holds. It has the API of a real node, runs virtual time during each call, and stays valid across restarts.
import type { GlynNode } from '../../api/glyn-node.ts'
import type { NodeApi } from '../../api/node-api.ts'

export interface NodeHandleInit {
  /** Returns the running node. Throws if it is down. */
  readonly current: () => GlynNode
  /** Waits for the result of a call. */
  readonly call: <Result>(result: Promise<Result>) => Promise<Result>
  /** Waits for the next item of a stream, which may never come. */
  readonly next: <Result>(item: Promise<Result>) => Promise<Result>
}

type Members = Readonly<Record<PropertyKey, unknown>>

type SynchronousMethod = {
  [Name in keyof NodeApi]-?: NonNullable<NodeApi[Name]> extends (...input: never) => infer Result
    ? Result extends Promise<unknown>
      ? never
      : Name
    : never
}[keyof NodeApi]

/** The methods of a node that do not return a promise. They throw, rather than reject, while the node is down. */
const synchronousMethods: Readonly<Record<SynchronousMethod, true>> = {
  subscribe: true,
  watch: true,
  watchJson: true,
  backup: true,
  addresses: true,
  readiness: true,
  definitions: true,
  accessTokens: true,
  timings: true,
  unsentBytes: true,
  meshHandshakes: true,
}

export function createNodeHandle({ current, call, next }: NodeHandleInit): GlynNode {
  /**
   * Copies the shape of an object. Each method looks up its object on every call, because a restart replaces the
   * object.
   */
  function wrap(find: () => Members, wait: NodeHandleInit['call']): Members {
    const shape = find()
    const handle: Record<PropertyKey, unknown> = {}
    for (const key of Reflect.ownKeys(shape)) {
      const member = shape[key]
      if (typeof member === 'function') handle[key] = wrapMethod(find, key, wait)
      else handle[key] = isGroup(member) ? wrap(() => find()[key] as Members, wait) : member
    }
    return handle
  }

  function wrapMethod(find: () => Members, key: PropertyKey, wait: NodeHandleInit['call']) {
    return (...parameters: readonly unknown[]): unknown => {
      let owner: Members
      try {
        owner = find()
      } catch (error) {
        if (Object.hasOwn(synchronousMethods, key)) throw error
        return Promise.reject(error)
      }
      const result: unknown = Reflect.apply(owner[key] as () => unknown, owner, parameters)
      if (result instanceof Promise) return wait(result)
      return isStream(result) ? wrapStream(result) : result
    }
  }

  function wrapStream(stream: AsyncIterable<unknown>): AsyncIterable<unknown> {
    function iterate(): AsyncIterator<unknown> & AsyncDisposable {
      const iterator = stream[Symbol.asyncIterator]()
      const leave = async (value?: unknown): Promise<IteratorResult<unknown>> =>
        (await next(Promise.resolve(iterator.return?.(value)))) ?? { done: true, value }
      return {
        next: () => next(iterator.next()),
        return: leave,
        throw: error => leave().then(() => Promise.reject(error)),
        [Symbol.asyncDispose]: async () => void (await leave()),
      }
    }
    const handle = { ...wrap(() => stream as unknown as Members, call), [Symbol.asyncIterator]: iterate }
    // A subscription learns its history while it runs, so a copy of the value would be stale.
    return 'history' in stream
      ? Object.defineProperty(handle, 'history', { get: () => stream.history })
      : handle
  }

  return wrap(() => current() as unknown as Members, call) as unknown as GlynNode
}

/** True for a group of methods, such as `node.queries`. */
const isGroup = (value: unknown): value is Members =>
  typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype

const isStream = (value: unknown): value is AsyncIterable<unknown> =>
  typeof value === 'object' && value !== null && Symbol.asyncIterator in value
