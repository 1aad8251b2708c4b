// Judges from the heartbeat counters which nodes are alive, and which of them may lead.
import { controllerPartition } from '../core/partitions/partition-of.ts'
import type { ReplicaId } from '../core/partitions/replica-id.ts'
import type { ConfirmedView, NodeRow } from './log-store.ts'
import type { LogTiming } from './log-timing.ts'

export interface Observed extends NodeRow {
  /** The number of the observer's heartbeats since the counter last moved, or since it first saw the row. */
  readonly silence: number
  /** False for a row that has not changed since the observer started. It may be that of a node which died long ago. */
  readonly hasMoved: boolean
}

export interface Liveness {
  /** Takes the view of a successful heartbeat, and this node's own report in it. */
  observe(view: ConfirmedView, own: NodeRow): void
  /** The number of heartbeats that were observed. */
  beats(): number
  nodes(): ReadonlyMap<ReplicaId, Observed>
  isAlive(id: ReplicaId): boolean
  /** Whether the node is alive, is not stopping, and need not yield to nodes that other members can reach. */
  mayLead(id: ReplicaId): boolean
  /** Whether the node may lead and is not blocked. A blocked node keeps its partitions until it yields, but gets no more. */
  canCommit(id: ReplicaId): boolean
}

export function createLiveness(self: ReplicaId, { deadBeats }: LogTiming): Liveness {
  let beats = 0
  let nodes = new Map<ReplicaId, Observed>()
  let leaders: ReadonlySet<ReplicaId> = new Set()

  const isLive = ({ silence, report }: Observed): boolean => silence < deadBeats && report.phase !== 'stopped'

  function observed(row: NodeRow): Observed {
    const before = nodes.get(row.id)
    if (before?.counter === row.counter) return { ...before, silence: before.silence + 1 }
    return { ...row, silence: 0, hasMoved: beats > 0 }
  }

  return {
    observe(view, own) {
      nodes = new Map(view.nodes.map(row => [row.id, observed(row)]))
      nodes.set(self, { ...own, silence: 0, hasMoved: true })
      beats += 1
      const controllerLeader = view.partitions[controllerPartition]?.leader ?? null
      leaders = new Set(eligible([...nodes.values()].filter(isLive), controllerLeader).map(({ id }) => id))
    },
    beats: () => beats,
    nodes: () => nodes,
    isAlive(id) {
      const node = nodes.get(id)
      return node !== undefined && isLive(node)
    },
    mayLead: id => leaders.has(id),
    canCommit: id => leaders.has(id) && nodes.get(id)?.report.isBlocked !== true,
  }
}

/**
 * A node that reaches no member yields to nodes that reach each other. If none reaches another, the controller's leader
 * takes everything, so that one node can serve every command.
 */
function eligible(live: readonly NodeRow[], controllerLeader: ReplicaId | null): readonly NodeRow[] {
  const running = live.filter(({ report }) => report.phase === 'running' && report.node.role === 'full')
  // A connection has two ends. A single node that claims one has not noticed its loss yet.
  const connected = live.filter(({ report }) => !report.isCutOff)
  const preferred =
    connected.length >= 2
      ? running.filter(({ report }) => !report.isCutOff)
      : running.filter(({ id }) => connected.length === 0 && id === controllerLeader)
  return preferred.length > 0 ? preferred : running
}
