// Runs all health checks and returns their findings. The result is empty if the node sees no problem.

import { joinLines } from '../api/status/describe-problems.ts'
import type { Finding, HealthCheck } from '../api/status/health-check.ts'
import { capitalized } from '../core/text/format.ts'
import { withCpuAdvice } from './health/machine.ts'
import { healthChecks } from './health-checks.ts'
import type { StatusSources } from './status-sources.ts'

/** A finding, with the health check that produced it. */
export interface Problem extends Finding {
  readonly promise: HealthCheck<StatusSources>
  /** The line that `status` prints. */
  readonly text: string
}

/** Formats a finding for `status`: the problem, then the suggested fix. */
export function textOf({
  what,
  because,
  todo,
  tone,
}: Pick<Finding, 'what' | 'because' | 'todo'> & { readonly tone?: string | undefined }): string {
  if (tone === 'passing') return `${what}; ${todo ?? ''}`
  if (because === undefined) return todo === null ? what : `${what}: ${todo}`
  if (todo === null) return `${what}: ${because}`
  // biome-ignore lint/plugin: This only spells the sentence.
  return `${what}: ${because}. ${todo.startsWith('glyn-node ') ? todo : capitalized(todo)}`
}

/** Joins the lines of each text, which may quote an error of user code. `status` promises one line per problem. */
export const onOneLine = <Found extends Pick<Finding, 'what' | 'because' | 'todo'>>(
  finding: Found,
): Found => ({
  ...finding,
  what: joinLines(finding.what),
  ...(finding.because === undefined ? {} : { because: joinLines(finding.because) }),
  todo: finding.todo === null ? null : joinLines(finding.todo),
})

/** If `only` is set, runs just the partition checks, for that partition. */
export function problemsOf(sources: StatusSources, only?: number): Problem[] {
  const asked = only === undefined ? sources : { ...sources, only }
  return healthChecks
    .filter(({ scope }) => only === undefined || scope === 'partition')
    .flatMap(promise =>
      promise
        .find(asked)
        .map(finding => onOneLine(withCpuAdvice(finding, promise.name, sources)))
        .map(finding => ({ ...finding, promise, text: textOf(finding) })),
    )
}
