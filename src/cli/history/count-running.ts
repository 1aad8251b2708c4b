// Counts the running instances and the timers that an export leaves out.
import type { ControlClient } from '../../client/control-client.ts'
import { isGlynError } from '../../core/errors.ts'
import { counted } from '../../core/text/counted.ts'
import type { RunningCounts } from '../../features/process-instances/count-stored.ts'

export async function* countOnNode({ processes }: ControlClient): RunningCounts {
  for (const { name } of await processes.list())
    for (let cursor: object | null = {}; cursor !== null; ) {
      const page = await processes.listInstances(name, { ...cursor, status: 'running', limit: 1000 })
      const timers = page.instances.reduce((sum, one) => sum + one.timers, 0)
      yield { instances: page.instances.length, timers }
      cursor = page.next === null ? null : { after: page.next }
    }
}

/** The export has succeeded, so a failure only makes the count incomplete. `incomplete` says why. */
export async function countRunning(counts: RunningCounts, isOver: () => boolean) {
  const running = { instances: 0, timers: 0, incomplete: null as string | null }
  try {
    for await (const { instances, timers } of counts) {
      running.instances += instances
      running.timers += timers
      if (isOver()) return { ...running, incomplete: 'counting all would take longer than the export' }
    }
    return running
  } catch (error) {
    if (!isGlynError(error)) throw error
    return { ...running, incomplete: error.message }
  }
}

export type RunningCount = Awaited<ReturnType<typeof countRunning>>

export function describeRunning({ instances, timers, incomplete }: RunningCount): readonly string[] {
  if (instances === 0 && incomplete === null) return []
  const both = `${counted(instances, 'running instance')} of process managers and ${counted(timers, 'timer')}`
  const what = incomplete === null ? both : `at least ${both} (${incomplete})`
  return [`${what}. An import does not bring them back, but a backup does`]
}
