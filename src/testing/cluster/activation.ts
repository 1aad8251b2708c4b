// Detects that a version of a process manager is about to become active, so that a test need not race with that.
import { fullMembers } from '../../cluster/versions/process-versions.ts'
import type { VirtualWorld } from './virtual-world.ts'

/**
 * Describes a version that every full member runs and that is not active on all of them yet, or returns null. It asks the
 * nodes, because their records in the controller's log follow a moment after their start.
 */
export function dueActivation({ machines }: Pick<VirtualWorld, 'machines'>): string | null {
  const nodes = [...machines.values()].flatMap(({ internals }) => internals?.parts ?? [])
  const loaded = nodes.flatMap(({ reactions }) => reactions.processes())
  const [first] = nodes
  if (first === undefined) return null
  const memberCount = fullMembers(first.state()).length
  const due = loaded.find(
    ({ formerly, version, activeVersion }) =>
      version > activeVersion &&
      loaded.filter(other => other.formerly === formerly && other.version === version).length >= memberCount,
  )
  return due === undefined ? null : `version ${due.version} of process ${due.name} is not active yet`
}
