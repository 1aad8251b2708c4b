// Checks that the routes of a node load and work.

import type { RouteStatus } from '../../api/http/routes-api.ts'
import { type Finding, type HealthCheck, healthCheckIntervalMs } from '../../api/status/health-check.ts'
import { remedyOr } from '../../machine/machine-faults.ts'
import type { RouteProblem } from './serve-routes.ts'

/** A failed request is reported for this long. */
const failureShownMs = 5 * 60_000

export interface RoutesHealth {
  readonly routes: readonly RouteStatus[]
  readonly problems: readonly RouteProblem[]
}

export interface RoutesHealthSources {
  readonly self: string
  readonly nowMs: number
  /** Undefined if the node serves no routes. */
  readonly web?: RoutesHealth | undefined
}

function checkRoutes({ self, nowMs, web }: RoutesHealthSources): Finding[] {
  const findings = (web?.problems ?? []).map(
    ({ name, text, isServed, fault }): Finding => ({
      id: `${self} ${name}`,
      what: `this node ${isServed ? 'still serves an earlier version of' : 'does not serve'} route ${name}`,
      because: text,
      fault,
      todo: `${remedyOr(fault, 'fix the file')}; the node reloads it`,
    }),
  )
  for (const { name, lastError } of web?.routes ?? [])
    if (lastError !== null && nowMs - Date.parse(lastError.time) < failureShownMs)
      findings.push({
        id: `${self} ${name} request`,
        what: `a request to route ${name} has failed on this node`,
        because: lastError.message,
        todo: 'the log has its request id and its stack',
        // Any visitor can make a route fail, for example with a malformed body.
        tone: 'harmless-note',
      })
  return findings
}

export const routesCheck: HealthCheck<RoutesHealthSources> = {
  name: 'routes',
  holds: 'With `--web`, each file in `config/routes` is served',
  kind: 'plugin',
  severity: 'warning',
  reportedWithinMs: healthCheckIntervalMs,
  find: checkRoutes,
}
