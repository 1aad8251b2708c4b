// The health check for the resources of the machine, and the advice for other problems that a lack of CPU time may have caused.
import { type Finding, type HealthCheck, healthCheckIntervalMs } from '../../api/status/health-check.ts'
import type { Outpaced } from '../../cluster/fitness/slow-disks.ts'
import { machineFaults } from '../../machine/machine-faults.ts'
import type { Shortage } from '../../machine/watch-machine.ts'
import type { StatusSources } from '../status-sources.ts'

export const resourcesCheck: HealthCheck<StatusSources> = {
  name: 'resources',
  holds: 'Each node has enough CPU time, memory and file descriptors',
  kind: 'node',
  severity: 'warning',
  reportedWithinMs: 30_000 + healthCheckIntervalMs,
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

/** A busy machine is normal, but becomes a problem if the node is much slower than its peers. */
export function withSlowCpu(shortages: readonly Shortage[], slow: Outpaced | null): readonly Shortage[] {
  if (slow === null) return shortages
  const share = (slowdown: number): string => `${Math.round(100 - 100 / slowdown)} %`
  const text = `it gets ${machineFaults.cpu.cause}, and waits or is paused for ${share(slow.own)} of its working time, against at most ${share(slow.peers)} on most other nodes. Those lead its partitions where possible`
  return [...shortages.filter(({ of }) => of !== 'cpu'), { of: 'cpu', text }]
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
