// Checks the options of a test cluster and fills in their defaults.

import { checkPositive } from '../../api/input/check-arguments.ts'
import type { FieldNames } from '../../core/code/unknown-fields.ts'
import { GlynError } from '../../core/errors.ts'
import { showValue } from '../../core/text/format.ts'
import type { AnyProcess } from '../../readers/process/define-process.ts'
import { workflowOf } from '../../readers/process/workflow/workflow.ts'
import { momentText } from '../../time/moment.ts'
import { partitionsOfProject } from './load-application.ts'
import type { TestClusterOptions, TestNodeName, TestRelease } from './test-cluster.ts'

export interface ClusterSettings {
  readonly names: readonly TestNodeName[]
  readonly seed: number
  readonly startTimeMs: number | undefined
  readonly partitions: number
  readonly ioTimeoutMs: number
  readonly hasExactRetries: boolean
}

const releaseNames: FieldNames<TestRelease> = {
  configDirectory: true,
  aggregates: true,
  queries: true,
  handlers: true,
  processes: true,
  users: true,
  routes: true,
}

const optionNames: FieldNames<TestClusterOptions> = {
  nodes: true,
  ...releaseNames,
  seed: true,
  startTime: true,
  partitions: true,
  ioTimeoutMs: true,
  exactRetries: true,
  steps: true,
}

/** Throws INVALID_ARGUMENT and NON_POSITIVE_ARGUMENT. */
export function checkOptions(options: TestClusterOptions): ClusterSettings {
  const unknown = Object.keys(options).find(name => !Object.hasOwn(optionNames, name))
  if (unknown !== undefined) throw invalid('an option', unknown, Object.keys(optionNames).join(', '))
  const {
    nodes = 1,
    seed = 1,
    startTime,
    partitions = partitionsOfProject(options) ?? 4,
    ioTimeoutMs = 3000,
    exactRetries = false,
  } = options
  if (typeof exactRetries !== 'boolean') throw invalid('exactRetries', exactRetries, 'true or false')
  if (nodes !== 1 && nodes !== 3) throw invalid('nodes', nodes, '1 or 3')
  if (!Number.isSafeInteger(seed)) throw invalid('seed', seed, 'a whole number')
  const startTimeMs =
    startTime === undefined ? undefined : new Date(momentText(startTime) as string).getTime()
  if (startTimeMs !== undefined && !(startTimeMs >= 0))
    throw invalid(
      'startTime',
      String(startTime),
      'a Date or an ISO 8601 time from 1970 on, such as "2026-01-01T00:00:00Z"',
    )
  return {
    names: nodes === 1 ? ['a'] : ['a', 'b', 'c'],
    seed,
    startTimeMs,
    partitions: checkPositive('partitions', partitions),
    ioTimeoutMs: checkPositive('ioTimeoutMs', ioTimeoutMs),
    hasExactRetries: exactRetries,
  }
}

/** Returns the fields that the release sets. Throws INVALID_ARGUMENT. */
export function checkRelease(release: TestRelease): TestRelease {
  const allowed = Object.keys(releaseNames).join(', ')
  if (typeof release !== 'object' || release === null || Array.isArray(release) || release instanceof URL)
    throw invalid('the release', release, `an object with any of ${allowed}`)
  const unknown = Object.keys(release).find(name => !Object.hasOwn(releaseNames, name))
  if (unknown !== undefined) throw invalid('a field of the release', unknown, allowed)
  return Object.fromEntries(Object.entries(release).filter(([, value]) => value !== undefined))
}

export const invalid = (name: string, value: unknown, allowed: string): GlynError =>
  new GlynError('INVALID_ARGUMENT', `test cluster: ${name} is ${showValue(value)}; allowed: ${allowed}`)

/** A misspelt workflow would call the real services. Throws INVALID_ARGUMENT. */
export function checkFakedSteps({ steps = {} }: TestClusterOptions, processes: readonly AnyProcess[]): void {
  const workflows = processes.flatMap(process => (workflowOf(process) === undefined ? [] : process.name))
  const unknown = Object.keys(steps).find(name => !workflows.includes(name))
  if (unknown !== undefined) throw invalid('a workflow in steps', unknown, workflows.join(', ') || 'none')
}
