// Runs all health checks and returns their findings. The result is empty if the node sees no problem.

import { type Problem, textOf } from './health-check.ts'
import { healthChecks } from './health-checks.ts'
import type { StatusSources } from './status-sources.ts'

/** If `only` is set, runs just the partition checks, for that partition. */
export function problemsOf(sources: StatusSources, only?: number): Problem[] {
  const asked = only === undefined ? sources : { ...sources, only }
  return healthChecks
    .filter(({ scope }) => only === undefined || scope === 'partition')
    .flatMap(promise => promise.find(asked).map(finding => ({ ...finding, promise, text: textOf(finding) })))
}
