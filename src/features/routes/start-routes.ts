// Starts the routes of a node, and reports on them.
import type { NodeRoutes } from '../../api/http/routes-api.ts'
import { invariant } from '../../core/assert.ts'
import { createPairCounts, type PairCounts, type Timings } from '../../core/meters/timings.ts'
import { within } from '../../time/waiting.ts'
import { countCalls } from './count-calls.ts'
import type { RoutesHealth } from './health-checks.ts'
import { type NamedRoute, routesFolderOf } from './load-routes.ts'
import type { CalledNode } from './route-calls.ts'
import { openRouteFolder } from './route-folder.ts'
import type { RouteThreadNeeds } from './route-thread.ts'
import { hostRoutesInCode } from './routes-in-code.ts'
import { serveRoutes } from './serve-routes.ts'

/** The part of a graceful stop that requests get. The node needs the rest to hand over its leaderships. */
const finishMsMax = 3000

export interface RoutesNeeds extends RouteThreadNeeds {
  /** The config directory, or the definitions of a test cluster. */
  readonly from: string | readonly NamedRoute[]
  readonly hasUsers: boolean
}

export interface RunningRoutes {
  /** Call it once, with the node that the routes call. */
  attach(node: CalledNode): NodeRoutes
  health(): RoutesHealth
  /** The durations of requests by path, and the calls that the routes have made. */
  readonly traffic: { readonly route: Pick<Timings, 'read'>; readonly routeCall: Pick<PairCounts, 'read'> }
  /** Returns the hash of each route that is served, by name. */
  code(): Readonly<Record<string, string>>
  /** Waits a few seconds at most for the requests in progress. */
  finish(): Promise<unknown>
  close(): Promise<void>
}

/** Resolves when each file has loaded or failed. A failed file does not affect the others. */
export async function startRoutes({ from, ...needs }: RoutesNeeds): Promise<RunningRoutes> {
  const { clock, log } = needs
  const source =
    typeof from === 'string'
      ? await openRouteFolder({ ...needs, directory: routesFolderOf(from) })
      : hostRoutesInCode(from, clock, log)
  let attached: CalledNode | undefined
  const calls = createPairCounts()
  const node = (route: string): CalledNode => {
    invariant(attached !== undefined, 'routes are reached only through an attached node')
    return countCalls(attached, route, calls)
  }
  const { match, timings, status } = serveRoutes({ source, node, clock, log })
  return {
    attach(called) {
      attached = called
      const hasMissing = (): boolean =>
        source.isLoading() || source.problems().some(({ isServed }) => !isServed)
      return { match, timings, hasMissing }
    },
    traffic: { route: { read: timings }, routeCall: calls },
    health: () => ({ routes: status(), problems: source.problems() }),
    code: () => Object.fromEntries(source.served().map(({ host, hash }) => [host.name, hash])),
    finish: () => within(clock, finishMsMax, source.whenIdle()),
    close: source.close,
  }
}
