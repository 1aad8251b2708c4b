// `leave` on the leaving node. It records the request in the controller's log, and reports progress while the replicas
// move away.
import type { Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import { controllerPartition } from '../../core/partitions/partition-of.ts'
import { oddAtMost } from '../../core/partitions/placement.ts'
import { peerIdOf } from '../../core/partitions/replica-id.ts'
import { pause } from '../../time/waiting.ts'
import { type ClusterNode, type ClusterState, placeableNodes, queriesPlacedOn } from '../cluster-state.ts'
import type { ControllerLog } from '../controller/controller-log.ts'
import type { GroupConfigurations, ReplicaSurvey } from '../moves/replica-survey.ts'

const submitTimeoutMs = 10_000
/** The interval between progress reports. */
const reportIntervalMs = 250
/** A group without a leader is reported as a blocker only after this time, because elections are short. */
const blockedAfterMs = 3000

/** The progress of a node that is leaving the cluster. */
export interface LeaveProgress {
  /** The number of data partitions that still have a replica on this node, according to their leaders. @count */
  readonly replicas: number
  /** The number of partitions that this node still leads. @count */
  readonly leads: number
  /** The number of replicas when this call started to watch. @count */
  readonly total: number
  /** Descriptions of what blocks the departure. Empty while replicas are moving. */
  readonly waitsFor: readonly string[]
  /**
   * The number of voters per partition after the node has left. `copiesWanted` is the desired number. Nodes whose
   * log is in a database omit both. @count
   */
  readonly copiesLeft?: number | undefined
  /** The number of voters that each partition should have. @count */
  readonly copiesWanted?: number | undefined
}

export interface LeaveOptions {
  readonly signal?: AbortSignal | undefined
  readonly onProgress?: ((progress: LeaveProgress) => void) | undefined
}

export interface Leaving {
  /**
   * Resolves when this node is removed. Throws INVALID_ARGUMENT for the last node that holds replicas, UNAVAILABLE if
   * the controller does not accept the request within ten seconds, SHUTTING_DOWN, or the signal's reason. Aborting the
   * call does not cancel the departure.
   */
  leave(options: LeaveOptions): Promise<void>
  /** Cancels the departure, and replicas that moved away come back. Throws MEMBER_REMOVED if it is too late. */
  cancel(): Promise<void>
  /** Whether a call of `leave` is pending. */
  isUnderWay(): boolean
  /** Fails every pending call with SHUTTING_DOWN. */
  stop(): void
}

export function createLeaving(init: {
  readonly self: string
  readonly clock: Clock
  readonly controller: ControllerLog
  /** Whether the progress warns that fewer copies of the events remain. */
  readonly countsCopies: boolean
  readonly survey: ReplicaSurvey
  readonly isReachable: (peerId: string) => boolean
  readonly isRemoved: () => boolean
}): Leaving {
  const { self, clock, controller } = init
  let isStopped = false
  let pendingCalls = 0
  /** The number of times that a departure was cancelled. */
  let cancellations = 0
  let before: ClusterNode['state'] | undefined
  controller.onChange(() => {
    const now = controller.state().nodes.get(self)?.state
    if (before === 'draining' && now === 'active') cancellations += 1
    before = now
  })

  const drain = (isDraining: boolean): Promise<void> =>
    controller.submit({ type: 'drain-node', peerId: self, isDraining }, { timeoutMs: submitTimeoutMs })

  async function leave({ signal, onProgress }: LeaveOptions): Promise<void> {
    const cancelledBefore = cancellations
    await drain(true)
    let total = 0
    /** The last known configurations. A group that misses one survey is assumed to be unchanged. */
    let known: GroupConfigurations = new Map()
    const conditions = createConditionTimer(clock)
    while (!init.isRemoved()) {
      signal?.throwIfAborted()
      if (isStopped)
        throw new GlynError(
          'SHUTTING_DOWN',
          `node ${self} is stopping before it has left; it continues to leave after a restart`,
        )
      if (cancellations > cancelledBefore)
        throw new GlynError(
          'INVALID_ARGUMENT',
          `node ${self} is no longer leaving, because that was cancelled`,
        )
      const answered = await init.survey.gather()
      known = new Map([...known, ...answered])
      const progress = progressOf(known, {
        self,
        answered,
        total,
        state: controller.state(),
        countsCopies: init.countsCopies,
        isReachable: init.isReachable,
        hasLasted: conditions.hasLasted,
        controllerTrouble: controller.leader() === null ? controller.describeLeader() : null,
      })
      total = progress.total
      if (!init.isRemoved()) onProgress?.(progress)
      await pause(clock, reportIntervalMs)
    }
  }

  return {
    async leave(options) {
      if (init.isRemoved()) return
      pendingCalls += 1
      try {
        await leave(options)
      } finally {
        pendingCalls -= 1
      }
    },
    isUnderWay: () => pendingCalls > 0,
    async cancel() {
      const countedBefore = cancellations
      await drain(false)
      const deadline = clock.now() + submitTimeoutMs
      const stateHere = (): ClusterNode['state'] | undefined => controller.state().nodes.get(self)?.state
      while (stateHere() === 'draining' && !init.isRemoved() && clock.now() < deadline)
        await pause(clock, reportIntervalMs / 10)
      if (init.isRemoved() || stateHere() === 'removed')
        throw new GlynError('MEMBER_REMOVED', `node ${self} has left already`)
      // Both state changes may have been applied in one batch, which the listener cannot see.
      if (cancellations === countedBefore) cancellations += 1
    },
    stop() {
      isStopped = true
    },
  }
}

function progressOf(
  table: GroupConfigurations,
  from: {
    readonly self: string
    /** The result of the latest survey. */
    readonly answered: GroupConfigurations
    readonly total: number
    readonly state: ClusterState
    /** False if the log is kept outside the nodes, however few of them remain. */
    readonly countsCopies: boolean
    readonly isReachable: (peerId: string) => boolean
    readonly hasLasted: (what: string, isTrue: boolean) => boolean
    readonly controllerTrouble: string | null
  },
): LeaveProgress {
  const { self, state, isReachable } = from
  const leaderless: number[] = []
  const awaited = new Set<string>()
  let replicas = 0
  let leads = 0
  for (
    let partition = controllerPartition + 1;
    partition <= (state.settings?.partitions ?? 0);
    partition += 1
  ) {
    const known = table.get(partition) ?? []
    const isLeaderless = !from.answered.get(partition)?.some(({ isSure }) => isSure)
    if (from.hasLasted(String(partition), isLeaderless)) leaderless.push(partition)
    const hasReplica = known.some(({ configuration: { voters, learners } }) =>
      [...voters, ...learners].some(id => peerIdOf(id) === self),
    )
    if (!hasReplica) continue
    replicas += 1
    if (known.some(({ leader }) => leader === self)) leads += 1
    for (const id of state.wanted.get(partition)?.voters ?? [])
      if (!isReachable(peerIdOf(id))) awaited.add(peerIdOf(id))
  }
  const waitsFor = [...awaited].map(
    peerId =>
      `node ${state.nodes.get(peerId)?.name ?? ''} (${peerId}) cannot be reached, but is needed to take over replicas`,
  )
  if (leaderless.length > 0) waitsFor.push(`partition ${leaderless.join(', ')} has no leader`)
  const queries = queriesPlacedOn(state, self)
  if (from.hasLasted('queries', replicas === 0 && queries.length > 0))
    waitsFor.push(
      `query ${queries.join(', ')} must first catch up on another node, and park no more events there than here (glyn-node queries)`,
    )
  const { controllerTrouble } = from
  if (from.hasLasted('controller', controllerTrouble !== null) && controllerTrouble !== null)
    waitsFor.push(controllerTrouble)
  const wanted = state.settings?.replicas ?? 0
  const others = placeableNodes(state).filter(({ peerId }) => peerId !== self).length
  const copies = from.countsCopies
    ? { copiesLeft: oddAtMost(Math.min(wanted, others)), copiesWanted: wanted }
    : {}
  return { replicas, leads, total: Math.max(from.total, replicas), waitsFor, ...copies }
}

/** Distinguishes lasting conditions from transient ones. */
function createConditionTimer(clock: Clock) {
  const since = new Map<string, number>()
  return {
    hasLasted(what: string, isTrue: boolean): boolean {
      if (!isTrue) since.delete(what)
      else if (!since.has(what)) since.set(what, clock.now())
      return clock.now() - (since.get(what) ?? Number.POSITIVE_INFINITY) >= blockedAfterMs
    },
  }
}
