// The health check for the resources of the machine, and the advice for other problems that a lack of CPU time may have caused.
import { type Finding, type HealthCheck, healthCheckIntervalMs } from '../../api/health-check.ts'
import { machineFaults } from '../../machine/machine-faults.ts'
import type { StatusSources } from '../status-sources.ts'

export const resourcesCheck: HealthCheck<StatusSources> = {
  name: 'resources',
  holds: 'Each node has enough CPU time, memory and file descriptors',
  kind: 'node',
  severity: 'warning',
  reportedWithinMs: 2 * healthCheckIntervalMs,
  find: ({ self, shortages }) =>
    shortages
      .filter(({ isContention }) => isContention !== true)
      .map(({ of, text }) => ({
        id: `${self} ${of}`,
        what: 'this node has reached a limit of its machine',
        because: text,
        fault: of,
        todo: machineFaults[of].remedy,
      })),
}

/** These checks measure time, so they also fail on a node that waits for a CPU. */
const timedChecks = ['disk-speed', 'links', 'answers', 'addresses', 'replicas']

/** Corrects the advice of a finding of any check, if a lack of CPU time may be the cause. */
export function withCpuAdvice(finding: Finding, check: string, { shortages }: StatusSources): Finding {
  const { fault, todo, tone } = finding
  if (todo === null || tone !== undefined) return finding
  const isTimed = timedChecks.includes(check) || fault === 'timeout' || fault === 'source'
  if (!isTimed || !shortages.some(({ of }) => of === 'cpu')) return finding
  const { cause, remedy } = machineFaults.cpu
  return { ...finding, todo: `the node gets ${cause}, so first ${remedy}. If that does not help, ${todo}` }
}
