// What the hooks need to know about the route of a request. It is computed once per route, because every request reads
// it several times, and Fastify rebuilds `routeOptions` on each access.
import type { FastifyRequest } from 'fastify'
import type { Operation } from '../api/operations/operation.ts'
import { operations } from '../api/operations/operations.ts'
import { GlynError } from '../core/errors.ts'

export interface RequestRoute {
  /** The path pattern, such as `/v1/aggregates/:type/:id`. Undefined if no route matched. */
  readonly url: string | undefined
  /** The key in the table of operations, such as `GET /healthz`. HEAD counts as GET. Empty if no route matched. */
  readonly key: string
  readonly operation: Operation | undefined
  /** The query parameters that the route accepts, or null if it accepts any. */
  readonly parameterNames: ReadonlySet<string> | null
}

const routeField = Symbol('route')
const labelField = Symbol('label')
type RoutedRequest = FastifyRequest & { [routeField]?: RequestRoute; [labelField]?: string }

const noRoute: RequestRoute = { url: undefined, key: '', operation: undefined, parameterNames: null }
/** The URLs in the keys are the patterns of routes, so their number is bounded. */
const routes = new Map<string, RequestRoute>()

export function routeOf(request: RoutedRequest): RequestRoute {
  request[routeField] ??= findRoute(request)
  return request[routeField]
}

/** Sets what logs and metrics show instead of the URL, because the application's own URLs may hold secrets. */
export function setLabel(request: RoutedRequest, label: string): void {
  request[labelField] = label
}

export const labelOf = (request: RoutedRequest): string | undefined => request[labelField]

/** Returns `METHOD /path` as it arrived, without the query. */
export const callOf = ({ method, url }: FastifyRequest): string => `${method} ${url.split('?')[0]}`

/** Returns the operation of the request's route, or undefined if no route matched. */
export function operationOf(request: FastifyRequest): Operation | undefined {
  const { url, key, operation } = routeOf(request)
  if (url === undefined || operation !== undefined) return operation
  throw new GlynError('INTERNAL', `src/api defines no operation, and therefore no permission, for ${key}`)
}

function findRoute({ method, routeOptions: { url } }: FastifyRequest): RequestRoute {
  if (url === undefined) return noRoute
  const key = `${method === 'HEAD' ? 'GET' : method} ${url}`
  const known = routes.get(key)
  if (known !== undefined) return known
  const operation = operations[key]
  const { parameters = [] } = operation ?? {}
  // Questions to a query accept any parameter name.
  const acceptsAny = !url.startsWith('/v1/') || parameters.some(({ schema }) => schema['type'] === 'object')
  const names = parameters.filter(parameter => parameter.in === undefined).map(({ name }) => name)
  const route = { url, key, operation, parameterNames: acceptsAny ? null : new Set(names) }
  routes.set(key, route)
  return route
}
