// Changes the leaders in the partitions' rows: takeovers, transfers and releases. Each is a compare-and-set of the term.
import type { ClusterNode } from '../cluster/cluster-state.ts'
import { messageOf } from '../core/errors.ts'
import { controllerPartition } from '../core/partitions/partition-of.ts'
import type { ReplicaId } from '../core/partitions/replica-id.ts'
import type { Configuration } from '../raft/configuration.ts'
import { checkRow } from './cache-mismatch.ts'
import type { EngineContext } from './engine-context.ts'
import type { Liveness } from './liveness.ts'
import type { LogGroup } from './log-group.ts'
import { isTransient, type PartitionRow } from './log-store.ts'
import { refusedRetryMs } from './log-timing.ts'

/** More would only wait for a connection, ahead of the reads. */
const statementsMax = 4

export interface Leadership {
  /** Acts on a confirmed row. Only a heartbeat also says whether the row's leader is alive. */
  learn(group: LogGroup, row: PartitionRow, source: 'heartbeat' | 'announcement'): void
  /** Writes the successor of a group that has committed and cached all of its proposals. */
  handOver(group: LogGroup): void
  /** Steps down in every partition. */
  stepDown(reason: string): void
  /** Steps down for good, and releases the rows that name this node. */
  resign(reason: string): void
  isIdle(): boolean
}

interface Change {
  readonly term: number
  readonly leader: ReplicaId | null
}

export function createLeadership(
  context: EngineContext,
  init: {
    readonly liveness: Liveness
    readonly configurationOf: (partition: number) => Configuration
    /** The node's state in the controller's log, or undefined if it is not listed. */
    readonly stateOf: (id: ReplicaId) => ClusterNode['state'] | undefined
    readonly onAssigned: (row: PartitionRow) => void
  },
): Leadership {
  const { self, clusterId, database, clock, health, watch, groups } = context
  const { liveness } = init
  const waiting = new Map<LogGroup, Change>()
  const inFlight = new Set<LogGroup>()
  /** The term in which each row is known to name this node. */
  const held = new Map<LogGroup, number>()
  let hasResigned = false
  let refusedAt = Number.NEGATIVE_INFINITY

  const mayLead = (id: ReplicaId): boolean => liveness.mayLead(id) && init.stateOf(id) !== 'removed'

  /**
   * If no placed node can lead, any full node takes the controller, so that it can place itself. A leaving node is never
   * placed again, so it takes the other partitions as it is.
   */
  function successorOf(partition: number): ReplicaId | undefined {
    const placed = init.configurationOf(partition).voters.find(mayLead)
    if (placed !== undefined) return placed
    const others = [...liveness.nodes().keys()].filter(mayLead).sort()
    return others.find(id => partition === controllerPartition || init.stateOf(id) === 'draining')
  }

  function learn(
    group: LogGroup,
    { term, leader, end }: PartitionRow,
    source: 'heartbeat' | 'announcement',
  ): void {
    if (term < group.term || (term === group.term && group.phase !== 'following')) return
    const isHeld = leader === self
    const isJudged = source === 'heartbeat'
    const other = leader === null || isHeld || (isJudged && !liveness.isAlive(leader)) ? null : leader
    group.follow(term, other, reasonOf(leader, other, isHeld))
    if (isHeld) held.set(group, term)
    else held.delete(group)
    if (end.index >= group.confirmed.index) group.confirmed = end
    if (group.confirmed.index > group.accepted.index) context.schedule(group)

    waiting.delete(group)
    if (!health.mayTakeOver() || clock.now() - refusedAt < refusedRetryMs) return
    const isVacant = leader === null || (isJudged && !mayLead(leader))
    // A row that names this node gets a new term too, because a statement of that term may still be on its way.
    if (!hasResigned && (isHeld || (isVacant && successorOf(group.partition) === self)))
      request(group, { term, leader: self })
    else if (isHeld) request(group, { term, leader: null })
  }

  function request(group: LogGroup, change: Change): void {
    if (!inFlight.has(group)) waiting.set(group, change)
    flush()
  }

  function flush(): void {
    for (const [group, change] of waiting) {
      if (inFlight.size >= statementsMax) return
      waiting.delete(group)
      assign(group, change)
    }
  }

  function assign(group: LogGroup, { term, leader }: Change): void {
    const { partition, confirmed, epoch } = group
    const finish = (reason: string): void => {
      inFlight.delete(group)
      if (group.phase === 'transferring' && group.epoch === epoch) group.follow(group.term, null, reason)
      flush()
    }
    inFlight.add(group)
    context.settle(
      database.assign({ clusterId, partition, term, leader }),
      row => {
        inFlight.delete(group)
        if (row !== undefined) {
          checkRow(row, confirmed)
          assigned(group, row)
        }
        finish('the database refused the transfer')
      },
      error => {
        health.failed(error)
        watch.failed(group, error)
        if (!isTransient(error)) refusedAt = clock.now()
        finish(`the transfer failed: ${messageOf(error)}`)
      },
    )
  }

  function assigned(group: LogGroup, row: PartitionRow): void {
    const mayStart = row.leader === self && !hasResigned && health.mayTakeOver()
    if (mayStart && row.term >= group.term) {
      held.set(group, row.term)
      group.fill(row.term, row.end)
      context.schedule(group)
    } else {
      learn(group, row, 'announcement')
      init.onAssigned(row)
    }
  }

  function stepDown(reason: string): void {
    waiting.clear()
    for (const group of groups.values()) group.follow(group.term, null, reason)
  }

  return {
    learn,
    handOver: group => request(group, { term: group.term, leader: group.successor }),
    stepDown,
    resign(reason) {
      hasResigned = true
      waiting.clear()
      for (const [group, term] of [...held]) {
        group.follow(group.term, null, reason)
        request(group, { term, leader: null })
      }
    },
    isIdle: () => inFlight.size === 0,
  }
}

function reasonOf(leader: ReplicaId | null, other: ReplicaId | null, isHeld: boolean): string {
  if (other !== null) return `following ${other}`
  if (isHeld) return 'the database names this node'
  return leader === null ? 'the partition was released' : `the heartbeats of ${leader} have stopped`
}
