// The health check for schemas that refuse every value, such as `z.date()`.
import { type HealthCheck, healthCheckIntervalMs } from '../../api/status/health-check.ts'
import type { Log } from '../../core/log.ts'
import type { StatusSources } from '../status-sources.ts'

export const schemasCheck: HealthCheck<StatusSources> = {
  name: 'schemas',
  holds: 'Each zod schema of a command, an event or a question can accept JSON',
  kind: 'plugin',
  severity: 'warning',
  reportedWithinMs: healthCheckIntervalMs,
  find: ({ nonJsonSchemas }) => nonJsonSchemas.map(({ what, todo }) => ({ id: what, what, todo })),
}

/** Returns a function that logs each such schema once after its file was loaded. */
export function createSchemaLog(log: Log): (sources: StatusSources) => void {
  let logged: readonly string[] = []
  return ({ nonJsonSchemas }) => {
    const texts = nonJsonSchemas.map(({ what, todo }) => `${what}; ${todo}`)
    for (const text of texts) if (!logged.includes(text)) log.warn({}, text)
    logged = texts
  }
}
