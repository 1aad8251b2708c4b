// Importing this file checks two rules for every node that this process starts on virtual time. README.md explains them.
import type { Cadence, Clock } from '../../src/core/clock.ts'
import { hasCode } from '../../src/core/errors.ts'
import { HistoryOffloaded } from '../../src/core/history/history-offloaded.ts'
import { startNode } from '../../src/node/start-node.ts'
import { virtualNodes } from '../../src/testing/simulator/world/virtual-start.ts'
import type { VirtualTime } from '../../src/testing/simulator/world/virtual-time.ts'

/** A short pause that began before the stop may run out, so that its caller gets an answer. */
export const windDownMs = 1000
/** For one method of one dependency. A retry without a pause makes hundreds of calls per virtual second. */
const failuresPerSecondMax = 100
/** The other methods of the mesh use only its memory. */
const networkCalls = new Set(['connect', 'resolve', 'send', 'publish', 'putRecord', 'getRecord'])
/** A stopped node may call these ports, because they are closed and refuse. */
const closedPorts = /^(store|keys|mesh)\./
/** The calls that a closed port need not refuse, because they touch neither data nor the network. */
const harmlessCalls = /^(store\.(log|committed|prefetch|syncs|problems)|mesh\.send)$/

/** `thorough` is slow, and records where each timer was set. */
const mode = process.env['PORT_RULES']
if (mode && mode !== 'thorough') throw new Error(`PORT_RULES is ${mode}; omit it, or set it to thorough`)
export const isThorough = mode === 'thorough'

function callers(): string {
  const { stackTraceLimit } = Error
  Error.stackTraceLimit = 12
  const { stack } = new Error('callers')
  Error.stackTraceLimit = stackTraceLimit
  return (stack.match(/\bsrc\/[^):]+:\d+/g) ?? ['the test']).slice(0, 4).join(' < ')
}

/** Reports the first violation of one node, whose clock is `clock`. */
export function createRules(time: VirtualTime, clock: Clock, violated: (text: string) => void) {
  const timers = new Set<{ readonly dueMs: number; readonly delayMs: number; readonly origin?: string }>()
  const failures = new Map<string, { readonly sinceMs: number; count: number }>()
  let stoppedAtMs: number | undefined
  let hasReported = false

  function report(text: string): void {
    if (hasReported) return
    hasReported = true
    violated(text)
  }

  function checkTimers(): void {
    if (stoppedAtMs === undefined) return
    const [left] = timers
    // A long timer may be the deadline of work that ends after a short pause.
    if (left === undefined || [...timers].some(({ dueMs }) => dueMs <= stoppedAtMs + windDownMs)) return
    const { delayMs, origin = 'PORT_RULES=thorough shows where it was set' } = left
    report(`has stopped, but still has a timer of ${Math.round(delayMs)} ms (${origin})`)
  }

  function countFailure(call: string): void {
    const last = failures.get(call)
    const second = last && time.now() - last.sinceMs < 1000 ? last : { sinceMs: time.now(), count: 0 }
    failures.set(call, second)
    second.count += 1
    if (second.count > failuresPerSecondMax)
      report(`made more than ${failuresPerSecondMax} failing calls of ${call} in one second`)
  }

  /** The caller gets the original promise, so that a seed gives the same run with and without the rules. */
  function watchMethod(call: string, port: object, method: (...args: unknown[]) => unknown) {
    const failed = () => countFailure(call)
    return (...args: unknown[]) => {
      const isLate = stoppedAtMs !== undefined && !harmlessCalls.test(call)
      const late = isLate ? `has stopped, but calls ${call} (${callers()})` : undefined
      if (late !== undefined && !closedPorts.test(call)) report(late)
      const requireRefusal = (outcome: unknown): void => {
        if (late !== undefined && !hasCode(outcome, 'SHUTTING_DOWN')) report(`${late}, which does not refuse`)
      }
      try {
        const result = method.apply(port, args)
        if (result instanceof Promise) result.catch(failed)
        else if (result === false && call === 'mesh.send') countFailure(`${call} to ${args[0]}`)
        if (isLate && result instanceof Promise) result.then(requireRefusal, requireRefusal)
        else requireRefusal(result)
        return result
      } catch (error) {
        requireRefusal(error)
        // This error only asks the caller to fetch a block.
        if (!(error instanceof HistoryOffloaded)) failed()
        throw error
      }
    }
  }

  return {
    clock: {
      ...clock,
      after(delayMs: number, action: () => void, cadence?: Cadence) {
        const isStopped = stoppedAtMs !== undefined
        const origin = isStopped || isThorough ? callers() : undefined
        const timer = { dueMs: clock.now() + delayMs, delayMs, origin }
        timers.add(timer)
        if (isStopped) time.after(0, checkTimers)
        const fire = () => {
          timers.delete(timer)
          if (stoppedAtMs !== undefined) time.after(0, checkTimers)
          action()
        }
        const cancel = clock.after(delayMs, fire, cadence)
        return () => {
          timers.delete(timer)
          cancel()
        }
      },
    },
    /** Returns a proxy, because tests replace methods of a port while its node runs. */
    watch<Port extends object>(name: string, port: Port, only?: ReadonlySet<unknown>): Port {
      const watched = new Map<unknown, unknown>()
      return new Proxy(port, {
        get(_, key) {
          const value = port[key]
          if (typeof value !== 'function' || only?.has(key) === false) return value
          if (!watched.has(value)) watched.set(value, watchMethod(`${name}.${String(key)}`, port, value))
          return watched.get(value)
        },
      })
    },
    stopped() {
      stoppedAtMs = clock.now()
      // Promises that the stop has rejected may still cancel their deadlines.
      time.after(0, checkTimers)
    },
  }
}

virtualNodes.start = (world, options, tuning, ports) => {
  const { clock, watch, stopped } = createRules(world.time, ports.clock, text =>
    world.violated(`${options.name} ${text}`),
  )
  const { store } = options
  const { openKeyDatabase } = ports
  // The timers of a simulated connection are not the node's.
  const open = async context => watch('database', await store.open({ ...context, clock: ports.clock }))
  const database = store?.kind === 'log' && { store: { ...store, open } }
  let hasStarted = false
  const starting = startNode({ ...options, ...database }, tuning, {
    ...ports,
    clock,
    // However a node ends, it closes its data directory last.
    async openDirectory(request) {
      const directory = await ports.openDirectory(request)
      const close = () => directory.close().then(() => hasStarted && stopped())
      return {
        ...directory,
        store: watch('store', directory.store),
        keys: watch('keys', directory.keys),
        close,
      }
    },
    startMesh: async request => watch('mesh', await ports.startMesh(request), networkCalls),
    openObjectStore: async location => watch('bucket', await ports.openObjectStore(location)),
    ...(openKeyDatabase && {
      openKeyDatabase: async url => watch('keyDatabase', await openKeyDatabase(url)),
    }),
  })
  // A node that fails to start has stopped once its caller gets the error.
  starting.then(() => {
    hasStarted = true
  }, stopped)
  return starting
}
