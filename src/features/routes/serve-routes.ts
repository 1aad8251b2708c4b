// Finds the route of a request, admits the request, and records how it ended. These records outlast a reload.

import type {
  MatchedRoute,
  NodeRoutes,
  RouteRequest,
  RouteResponse,
  RouteStatus,
} from '../../api/http/routes-api.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError, isGlynError } from '../../core/errors.ts'
import type { Fault } from '../../core/failures/faults.ts'
import type { Log } from '../../core/log.ts'
import { createTimings } from '../../core/meters/timings.ts'
import { traced } from '../../platform/tracing.ts'
import { createErrorMemory, type ErrorMemory } from '../../plugin/error-text.ts'
import type { CalledNode } from './route-calls.ts'
import { disconnected, errorResponse, failureResponse, isRefusal } from './route-errors.ts'
import { type Admitted, type RouteHost, tooLarge } from './route-host.ts'
import { createMatcher, type Params, parsePath } from './route-paths.ts'
import { findYielding, type Slot } from './route-slots.ts'

/** Each line has its own request id, so lines cannot be merged. Further failures of a route are logged at debug level. */
const linesPerMinuteMax = 60
/** How long a request waits for the code of one that was cut for it. */
const handOverMsMax = 1000

export interface ServedRoute {
  readonly host: RouteHost
  readonly hash: string
  /** False while its thread restarts. */
  readonly isOpen: boolean
}

export interface RouteProblem {
  readonly name: string
  readonly text: string
  readonly stack?: string | null
  readonly fault?: Fault | undefined
  /** True if an earlier version of the file still serves. */
  readonly isServed: boolean
}

/** The routes of a node: files on threads, or definitions in code. */
export interface RouteSource {
  /** No two of them overlap. */
  served(): readonly ServedRoute[]
  problems(): readonly RouteProblem[]
  /** Whether a new file is being loaded for the first time. */
  isLoading(): boolean
  /** Resolves when no request is in progress. */
  whenIdle(): Promise<unknown>
  close(): Promise<void>
}

interface RouteRecord {
  /** The requests in progress, by user. All anonymous callers share the empty key. */
  readonly running: Map<string, Set<Slot>>
  readonly counts: { requests: number; refused: number; failed: number }
  readonly lastError: ErrorMemory
  minute: { readonly startedMs: number; lines: number }
}

export interface ServedRoutes extends Omit<NodeRoutes, 'hasMissing'> {
  status(): readonly RouteStatus[]
}

export function serveRoutes(needs: {
  readonly source: RouteSource
  readonly node: (route: string) => CalledNode
  readonly clock: Clock
  readonly log: Log
}): ServedRoutes {
  const { source, clock, log } = needs
  const records = new Map<string, RouteRecord>()
  const timings = createTimings()
  const matchers = new WeakMap<RouteHost, ReturnType<typeof createMatcher>>()

  function recordOf({ name }: RouteHost): RouteRecord {
    return records.getOrInsertComputed(name, () => ({
      running: new Map(),
      counts: { requests: 0, refused: 0, failed: 0 },
      lastError: createErrorMemory(clock),
      minute: { startedMs: clock.now(), lines: 0 },
    }))
  }

  function find(method: string, path: string): (ServedRoute & { readonly params: Params })[] {
    const segments = parsePath(path)
    if (segments === null) return []
    const found = source.served().flatMap(route => {
      const matcher = matchers.getOrInsertComputed(route.host, () => createMatcher(route.host.settings.path))
      const params = matcher(segments)
      return params === null ? [] : [{ ...route, params }]
    })
    const exact = found.filter(({ host }) => host.settings.methods.includes(method))
    return exact.length > 0 ? exact : found
  }

  /** The listener verifies a JWT between `match` and `serve`, so the route may have been replaced meanwhile. */
  function serve(
    request: RouteRequest,
    path: string,
    mayWait = true,
  ): Promise<RouteResponse> | RouteResponse {
    const found = find(request.method, path)
    const [route] = found
    if (route === undefined) return failureResponse('UNAVAILABLE', request)
    const { host, params } = route
    if (!host.settings.methods.includes(request.method)) return wrongMethod(request, found)
    if (request.signal.aborted) return disconnected
    const record = recordOf(host)
    const caller = request.session?.commandIdScope ?? ''
    const slots = record.running.get(caller) ?? new Set()
    let user: Admitted['user']
    try {
      user = admit(route, request)
      const { maxConcurrent } = host.settings
      if (slots.size >= maxConcurrent) {
        const yielding = mayWait && request.transfer && findYielding(slots, request.transfer.group)
        if (yielding) return takeOver(yielding, () => serve(request, path, false))
        throw new GlynError(
          'OVERLOADED',
          `this route has ${maxConcurrent} such requests in progress. Retry later`,
        )
      }
    } catch (error) {
      record.counts.requests += 1
      record.counts.refused += 1
      return isGlynError(error) && error.code !== 'INTERNAL' && error.code !== 'UNAVAILABLE'
        ? errorResponse(error, request)
        : failureResponse('UNAVAILABLE', request)
    }
    record.counts.requests += 1
    const slot: Slot = { transfer: request.transfer, isStreaming: false }
    record.running.set(caller, slots.add(slot))
    const startedMs = clock.now()
    const { promise, resolve } = Promise.withResolvers<RouteResponse>()
    const attributes = { 'http.request.method': request.method, 'http.route': host.settings.path }
    // A visitor's `traceparent` is not trusted. The span lasts until the response is complete, and records a failure.
    const span = { kind: 'route', parent: undefined, attributes } as const
    const work = (traceparent: string | undefined): Promise<void> =>
      new Promise((end, fail) => {
        const onEnd: Admitted['onEnd'] = failure => {
          slots.delete(slot)
          if (slots.size === 0) record.running.delete(caller)
          slot.handOver?.()
          const result = failure === null ? 'done' : isRefusal(failure.code) ? 'rejected' : 'failed'
          timings.add(host.settings.path, clock.now() - startedMs, result)
          if (failure === null) end()
          else fail(new Error(report(host, request, failure)))
        }
        const onTooLarge = (): void => {
          record.counts.refused += 1
        }
        resolve(
          host.serve({ request, params, user, traceparent, node: needs.node(host.name), onTooLarge, onEnd }),
        )
      })
    // `report` has logged the failure.
    traced(`route ${host.name}`, span, work).catch(() => {})
    return promise.then(response => {
      slot.isStreaming = response.expired !== undefined
      return response
    })
  }

  /** Cuts the slot's request. `retry` runs as soon as the slot is free, before another request can take it. */
  function takeOver(slot: Slot, retry: () => Promise<RouteResponse> | RouteResponse): Promise<RouteResponse> {
    return new Promise(resolve => {
      const handOver = (): void => {
        stopTimer()
        slot.handOver = () => {}
        resolve(retry())
      }
      const stopTimer = clock.after(handOverMsMax, handOver)
      slot.handOver = handOver
      slot.transfer?.cut()
    })
  }

  function report(
    host: RouteHost,
    request: RouteRequest,
    failure: NonNullable<Parameters<Admitted['onEnd']>[0]>,
  ): string {
    const record = recordOf(host)
    const message = withoutBody(failure.message)
    const stack = failure.stack && withoutBody(failure.stack)
    const isRefused = isRefusal(failure.code)
    record.counts[isRefused ? 'refused' : 'failed'] += 1
    if (!isRefused) record.lastError.remember({ message, stack })
    if (clock.now() - record.minute.startedMs >= 60_000) record.minute = { startedMs: clock.now(), lines: 0 }
    record.minute.lines += 1
    log[record.minute.lines > linesPerMinuteMax ? 'debug' : isRefused ? 'warn' : 'error'](
      { route: host.name, requestId: request.id, code: failure.code, stack },
      `route ${host.name}: ${request.method} ${host.settings.path} failed: ${message}`,
    )
    return message
  }

  return {
    match(method, path): MatchedRoute | undefined {
      const settings = find(method, path)[0]?.host.settings
      if (settings === undefined) return undefined
      return {
        pattern: settings.path,
        access: settings.access,
        hasMethod: settings.methods.includes(method),
        serve: async request => serve(request, path),
      }
    },
    timings: timings.read,
    status: () =>
      source.served().map(({ host, isOpen }) => {
        const { methods, path, access } = host.settings
        const { running, counts, lastError } = recordOf(host)
        return {
          name: host.name,
          methods,
          path,
          access,
          state: isOpen ? 'running' : 'restarting',
          inProgress: [...running.values()].reduce((sum, { size }) => sum + size, 0),
          ...counts,
          lastError: lastError.last,
        }
      }),
  }
}

/** Returns the request's user. Throws the refusal. */
function admit({ host, isOpen }: ServedRoute, request: RouteRequest): Admitted['user'] {
  const { access, maxBodyBytes } = host.settings
  const user = request.session?.current().user
  if (access === 'users' && user === undefined)
    throw new GlynError(
      'UNAUTHORIZED',
      'this route is for signed-in users. Send a JWT as authorization: Bearer <jwt>',
    )
  const { headers } = request
  const lengthAt = headers.findIndex((name, index) => index % 2 === 0 && /^content-length$/i.test(name))
  if (lengthAt >= 0 && Number(headers[lengthAt + 1]) > maxBodyBytes) throw tooLarge(maxBodyBytes)
  if (!isOpen) throw new GlynError('UNAVAILABLE', 'the thread of the route is down')
  return user
}

function wrongMethod(request: RouteRequest, routes: readonly ServedRoute[]): RouteResponse {
  const allowed = routes.flatMap(({ host }) => host.settings.methods).join(', ')
  const error = new GlynError('INVALID_ARGUMENT', `the method is ${request.method}; allowed: ${allowed}`)
  const response = errorResponse(error, request, 405)
  return { ...response, headers: [...response.headers, 'allow', allowed] }
}

/** `request.json()` quotes a malformed body in its error, and a body must not reach the log. */
const withoutBody = (text: string): string =>
  text.replace(/(Unexpected token .*|"[^"]*") is not valid JSON/s, 'the text is not valid JSON')
