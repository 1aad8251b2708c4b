// Calls the routes of a test cluster's node as the public listener does, but without a socket.
import { ReadableStream } from 'node:stream/web'
import type { GlynNode } from '../../api/glyn-node.ts'
import { type RouteRequest, routesOf } from '../../api/http/routes-api.ts'
import type { NamedRoute, RouteCalls } from '../../features/routes/index.ts'

type Call = (...input: unknown[]) => Promise<unknown>

/** `run` makes each call of `handle`, and `wait` lets the clock run for a call of its context. */
export function toHostedRoute(
  route: NamedRoute,
  run: (signal: AbortSignal, work: () => Response | Promise<Response>) => Promise<Response>,
  wait: (result: Promise<unknown>) => Promise<unknown>,
): NamedRoute {
  const waiting = ({ execute, query, loadAggregate }: RouteCalls): RouteCalls => {
    const wrap =
      (call: unknown): Call =>
      (...input) =>
        wait((call as Call)(...input))
    return { execute: wrap(execute), query: wrap(query), loadAggregate: wrap(loadAggregate) } as RouteCalls
  }
  return {
    ...route,
    handle: (request, context) =>
      run(request.signal, () =>
        route.handle(request, {
          ...context,
          ...waiting(context),
          asApplication: waiting(context.asApplication),
        }),
      ),
  }
}

export async function fetchRoute(
  node: GlynNode,
  request: Request,
  { id, session, clientAddress }: Pick<RouteRequest, 'id' | 'session' | 'clientAddress'>,
): Promise<Response> {
  const { method, url, signal } = request
  const body = request.body as AsyncIterable<Uint8Array> | null
  const { host, pathname } = new URL(url)
  const route = routesOf(node)?.match(method, pathname)
  if (route === undefined) return new Response(`no route matches ${method} ${url}`, { status: 404 })
  const served = await route.serve({
    id,
    method,
    url,
    headers: ['host', host, ...[...request.headers].flat()],
    clientAddress,
    body,
    session,
    signal,
  })
  signal.throwIfAborted()
  const headers = new Headers()
  for (let index = 0; index < served.headers.length; index += 2)
    headers.append(served.headers[index] ?? '', served.headers[index + 1] ?? '')
  const hasBody = method !== 'HEAD' && ![204, 205, 304].includes(served.status)
  const sent =
    served.body === null || served.body instanceof Uint8Array ? served.body : ReadableStream.from(served.body)
  return new Response(hasBody ? (sent as ConstructorParameters<typeof Response>[0]) : null, {
    status: served.status,
    headers,
  })
}
