// Loads other definitions for a running test cluster, and rolls them out node by node.
import type { Readiness } from '../../api/node-api.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import { pause } from '../../time/waiting.ts'
import { checkRelease } from './check-options.ts'
import { patienceMs } from './idle-time.ts'
import { type Application, loadApplication } from './load-application.ts'
import type { TestNodeName, TestRelease } from './test-cluster.ts'
import type { TimeDriver } from './time-driver.ts'

const pollIntervalMs = 100

/**
 * Reading files takes real time. Virtual time stops meanwhile, and loads end in the order of their calls, so that a seed
 * still repeats its run.
 */
export function createReleaseLoader(
  first: TestRelease,
  driver: TimeDriver,
): (release: TestRelease) => Promise<Application> {
  let previous: Promise<unknown> = Promise.resolve()
  return async release => {
    const definitions = { ...first, ...checkRelease(release) }
    const resume = driver.hold()
    const loading = previous.then(() => loadApplication(definitions))
    previous = Promise.allSettled([loading])
    try {
      return await loading
    } finally {
      resume()
    }
  }
}

export interface Rollout {
  readonly names: readonly TestNodeName[]
  readonly clock: Clock
  readonly isUp: (name: TestNodeName) => boolean
  /** Restarts the node with the new release. */
  readonly restart: (name: TestNodeName) => Promise<void>
  readonly readiness: (name: TestNodeName) => Readiness
  /** Describes a version of a process manager that is about to become active. */
  readonly dueActivation: () => string | null
}

/** Throws TIMEOUT if a node does not become ready, or a version does not become active. */
export async function rollOut({
  names,
  clock,
  isUp,
  restart,
  readiness,
  dueActivation,
}: Rollout): Promise<void> {
  async function waitWhile(obstacle: () => string | null): Promise<void> {
    for (const deadline = clock.now() + patienceMs; obstacle() !== null; await pause(clock, pollIntervalMs))
      if (clock.now() > deadline)
        throw new GlynError(
          'TIMEOUT',
          `the deployment stopped after waiting for ${patienceMs / 1000} s of virtual time: ${obstacle()}`,
        )
  }

  async function replace(name: TestNodeName): Promise<void> {
    await restart(name)
    await waitWhile(() => {
      const { isReady, reason } = readiness(name)
      return isReady ? null : `node ${name} is not ready: ${reason}`
    })
  }

  const running = names.filter(isUp)
  // The nodes that are down start together, because they may need each other for a quorum.
  await Promise.all(names.filter(name => !isUp(name)).map(replace))
  for (const name of running) await replace(name)
  await waitWhile(dueActivation)
}
