// The public types of a route, and the validation of its definition.
import type { TypedCalls } from '../../api/glyn-node.ts'
import type { User } from '../../core/access/user.ts'
import { describeValue } from '../../core/code/check-definition.ts'
import { findMisspelt } from '../../core/code/misspelt.ts'
import { GlynError } from '../../core/errors.ts'
import { findPathMistake } from './route-paths.ts'

export const routeMethods = ['GET', 'HEAD', 'POST', 'PUT', 'PATCH', 'DELETE', 'OPTIONS'] as const
/** The HTTP methods that a route can serve. */
export type RouteMethod = (typeof routeMethods)[number]

/** The calls of a route. They work until its response is complete. */
export type RouteCalls = Pick<TypedCalls, 'execute' | 'query' | 'loadAggregate'>

type NamesIn<Path> = Path extends `${infer First}/${infer Rest}`
  ? NamesIn<First> | NamesIn<Rest>
  : Path extends `:${infer Name}`
    ? Name
    : Path & '*'

type Access = 'anyone' | 'users'

/** `execute`, `query` and `loadAggregate` act as `user`, under the rules in `config/users.ts`. Without a user, they throw UNAUTHORIZED. */
export interface RouteContext<Path extends string = string, Who extends Access = Access> extends RouteCalls {
  /** The decoded values of the path's `:parameters`. `*` has the rest of the path. A value may contain `/`, but no `..` between slashes. */
  readonly params: Readonly<Record<string extends Path ? string : NamesIn<Path>, string>>
  /** The user whose JWT came as the bearer token. */
  readonly user: Who extends 'users' ? User : User | undefined
  /**
   * The visitor's IP address: that of the connection, or the one that a trusted proxy reports. It grants nothing. It is
   * undefined only if the connection has closed already.
   */
  readonly clientAddress?: string | undefined
  /** The same calls without any rules. Events name the route in `glyn.by`, and the aggregate's `handle` gets no user. */
  readonly asApplication: RouteCalls
}

/** An HTTP route of the application. A node with a public listener serves it. */
export interface RouteDefinition<Path extends string = string, Who extends Access = Access> {
  /** Defaults to all methods. `GET` includes `HEAD`. */
  readonly method?: RouteMethod | readonly RouteMethod[]
  /** For example `/invoices/:id`. A final `/*` matches the rest of the path. */
  readonly path: Path
  /** With `users`, a request without a valid JWT gets 401. */
  readonly access: Who
  /** The size of a request's body. A larger one gets 413. Defaults to 1 MiB. */
  readonly maxBodyBytes?: number
  /** The time for a whole request, including both bodies. Defaults to 30,000. */
  readonly timeoutMs?: number
  /** The requests in progress on one node, for each user and for all anonymous callers together. Further ones get 429. Defaults to 64. */
  readonly maxConcurrent?: number
  /** `request.signal` aborts when the client disconnects or the time is up. A request is never repeated. */
  handle(request: Request, context: RouteContext<Path, Who>): Response | Promise<Response>
}

/** A definition with its defaults and without its code, so that it can leave a thread. */
export interface RouteSettings extends Required<Omit<RouteDefinition, 'method' | 'handle'>> {
  readonly methods: readonly string[]
}

export interface NormalRoute extends Pick<RouteDefinition, 'handle'> {
  readonly settings: RouteSettings
}

const defaultLimits = { maxBodyBytes: 1024 ** 2, timeoutMs: 30_000, maxConcurrent: 64 }
const fields = ['method', 'path', 'access', ...Object.keys(defaultLimits), 'handle']

/** Defines the default export of a file in `config/routes/`. Throws INVALID_ARGUMENT for a malformed definition. */
export function defineRoute<const Path extends string, Who extends Access>(
  definition: RouteDefinition<Path, Who>,
): RouteDefinition<Path, Who> {
  normalizeRoute(definition)
  return definition
}

/** Throws INVALID_ARGUMENT that names the field. */
export function normalizeRoute(value: unknown): NormalRoute {
  if (typeof value !== 'object' || value === null) refuse('the route', value, 'the result of defineRoute')
  const definition = value as RouteDefinition
  // A misspelt limit would otherwise leave the default in force.
  for (const field of Object.keys(definition).filter(one => !fields.includes(one))) {
    const meant = findMisspelt(field, fields)
    refuse('a field', field, `${fields.join(', ')}${meant === null ? '' : `. Did you mean ${meant}?`}`)
  }
  const { method = routeMethods, path, access } = definition
  const methods = [method].flat()
  if (methods.length === 0 || !methods.every(one => routeMethods.includes(one)))
    refuse('method', method, `${routeMethods.join(', ')}, or a list of them`)
  const allowedPath = findPathMistake(path)
  if (allowedPath !== null) refuse('path', path, allowedPath)
  if (access !== 'anyone' && access !== 'users')
    refuse('access', access, "'users' for signed-in users only, or 'anyone'")
  if (typeof definition.handle !== 'function')
    refuse('handle', definition.handle, 'a function that returns a Response')
  const limits = { ...defaultLimits }
  for (const field of Object.keys(limits) as (keyof typeof limits)[]) {
    const { [field]: limit = limits[field] } = definition
    if (!Number.isSafeInteger(limit) || limit < 1) refuse(field, limit, 'a positive whole number')
    limits[field] = limit
  }
  const withHead = new Set(methods.flatMap(one => (one === 'GET' ? [one, 'HEAD'] : [one])))
  return {
    settings: { methods: [...withHead], path, access, ...limits },
    handle: (request, context) => definition.handle(request, context),
  }
}

function refuse(field: string, found: unknown, allowed: string): never {
  throw new GlynError('INVALID_ARGUMENT', `${field} is ${describeValue(found)}; allowed: ${allowed}`)
}
