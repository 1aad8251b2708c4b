// This node's view of the controller's log. It folds committed entries into the cluster state, and accepts new
// commands.

import { invariant } from '../../core/assert.ts'
import type { Clock } from '../../core/clock.ts'
import { type ErrorCode, GlynError, hasCode } from '../../core/errors.ts'
import { encodeJson } from '../../core/json/json.ts'
import { firstLevel } from '../../core/level.ts'
import type { Log } from '../../core/log.ts'
import { peerIdOf } from '../../core/partitions/replica-id.ts'
import type { Rpc } from '../../mesh/rpc.ts'
import type { RoleChange } from '../../raft/raft.ts'
import type { PartitionGroup } from '../../replication/partition-engine.ts'
import { encodeCommand } from '../../store/encode-command.ts'
import { decodeRecord } from '../../store/record-codec.ts'
import { pause, withHardDeadline } from '../../time/waiting.ts'
import {
  applyControllerCommand,
  type ClusterState,
  type ControllerCommand,
  checkMember,
  commandLevels,
  emptyClusterState,
} from '../cluster-state.ts'
import type { Obstacle } from '../decommission/removal-obstacle.ts'
import type { MemberCalls } from '../member-calls.ts'
import { createLevelLeft, type LevelLeft, levelError } from '../versions/level-wait.ts'
import { checkControllerCommand } from './check-controller-command.ts'

/** The number of bytes to read from the log at a time. */
const pageBytesMax = 1024 * 1024
const retryMs = 100
const attemptMsMax = 2000

export interface ControllerLogInit {
  readonly rpc: Rpc
  readonly members: MemberCalls
  readonly clock: Clock
  readonly log: Log
  /** The controller's Raft group, if this node has a replica of it. */
  readonly group: () => PartitionGroup | undefined
  readonly touch: () => void
  /**
   * Called on the controller's leader before a node is removed or starts to leave. Returns the reason to refuse, or
   * null.
   */
  readonly obstacleTo: (
    command: Extract<ControllerCommand, { readonly type: 'remove-node' | 'drain-node' }>,
  ) => Promise<Obstacle | null>
  /** On the controller's leader: the milliseconds until the cluster level rises, or null if it will not. */
  readonly levelLeftMs: () => number | null
  readonly whyLeaderless: () => string
}

export interface ControllerLog {
  state(): ClusterState
  onChange(listener: () => void): void
  /** True when this node leads the controller and may decide. */
  isLeader(): boolean
  /** The index of the last applied entry. */
  through(): number
  /**
   * Whether the local log has an unapplied command of this type. After a restart, it may have been committed long ago.
   */
  isAhead(type: ControllerCommand['type']): boolean
  /** The peer id of the controller's leader. */
  leader(): string | null
  /** Says which node leads the controller, or why none does, for error messages. */
  describeLeader(): string
  /**
   * Resolves when the command is committed, locally or through the controller's leader.
   *
   * Throws UNAVAILABLE after the deadline. The command may still take effect, so commands must be idempotent. Throws
   * INVALID_ARGUMENT for a command that a member does not understand yet, for the removal of a node that is needed, and
   * if the last node wants to leave. If a node is needed only until replicas have moved, the call waits for that.
   */
  submit(command: ControllerCommand, options: { readonly timeoutMs: number }): Promise<void>
  /**
   * Throws if the cluster has not reached the level that `what` needs: `olderCode` with the names of the members that
   * run an older release, or else UNAVAILABLE with the remaining time.
   */
  requireLevel(needed: number, what: string, olderCode?: ErrorCode): Promise<void>
  readonly levelLeftMs: LevelLeft
  committed(range: { readonly from: number; readonly to: number }): void
  roleChanged(change: RoleChange): void
  /** Makes pending and later calls of `submit` throw SHUTTING_DOWN, instead of waiting for their deadlines. */
  stop(): void
}

interface PendingCommand {
  readonly resolve: () => void
  readonly reject: (error: GlynError) => void
}

const controllerAggregate = { type: 'glyn.controller', id: 'cluster' } as const
const parseCommand = (text: string): ControllerCommand => JSON.parse(text) as ControllerCommand

const proposeMethod = 'controller.propose'

export function createControllerLog(init: ControllerLogInit): ControllerLog {
  const { rpc, clock, log } = init
  let state = emptyClusterState
  let through = 0
  let canServe = false
  let term = 0
  /**
   * The sequence of the last applied command. The controller's log is the history of one aggregate, and can be read
   * like any other.
   */
  let sequence = 0
  const pending = new Map<number, PendingCommand>()
  const stopped = new AbortController()
  const listeners: (() => void)[] = []
  /** Nodes are removed one at a time, because the safety of a removal depends on the outcome of the previous one. */
  let isCheckingRemoval = false

  const leader = (): string | null => {
    const id = init.group()?.status().leader
    return id === undefined || id === null ? null : peerIdOf(id)
  }

  const isLeader = (): boolean => canServe && init.group()?.status().role === 'leader'

  function committed(range: { readonly from: number; readonly to: number }): void {
    const before = state
    let next = range.from
    while (next <= range.to) {
      const entries = init.group()?.entries(next, range.to, pageBytesMax) ?? []
      if (entries.length === 0) throw new Error(`controller: committed entry ${next} cannot be read`)
      for (const entry of entries) {
        if (entry.kind === 'command') applyPayload(entry.payload)
        pending.get(entry.index)?.resolve()
        pending.delete(entry.index)
        next = entry.index + 1
      }
    }
    through = range.to
    if (state !== before) for (const listener of listeners) listener()
  }

  function isAhead(type: ControllerCommand['type']): boolean {
    const group = init.group()
    const lastIndex = group?.status().lastIndex ?? 0
    const entries = through < lastIndex ? group?.entries(through + 1, lastIndex, pageBytesMax) : undefined
    return (entries ?? []).some(
      ({ kind, payload }) =>
        kind === 'command' && decodeRecord(payload).events.some(one => one.type === type),
    )
  }

  function applyPayload(payload: Uint8Array): void {
    const record = decodeRecord(payload)
    for (const event of record.events) state = applyControllerCommand(state, parseCommand(event.data))
    sequence = record.firstSequence + record.events.length - 1
  }

  function roleChanged(change: RoleChange): void {
    if (change.role !== 'leader' || change.term !== term) {
      const error = new GlynError(
        'OUTCOME_UNKNOWN',
        'leadership of the controller was lost before the commit was known',
      )
      for (const command of pending.values()) command.reject(error)
      pending.clear()
    }
    term = change.term
    canServe = change.canServe
  }

  async function proposeHere(command: ControllerCommand): Promise<void> {
    checkControllerCommand(command)
    const removesNode =
      command.type === 'remove-node' || (command.type === 'drain-node' && command.isDraining)
    if (!removesNode) return await append(command)
    if (!isLeader()) throw notLeader()
    if (isCheckingRemoval)
      throw new GlynError('UNAVAILABLE', 'another node is being removed, or is starting to leave')
    isCheckingRemoval = true
    try {
      const obstacle = await init.obstacleTo(command)
      if (obstacle !== null)
        throw new GlynError(obstacle.isPassing ? 'UNAVAILABLE' : 'INVALID_ARGUMENT', obstacle.text)
      await append(command)
    } finally {
      isCheckingRemoval = false
    }
  }

  function append(command: ControllerCommand): Promise<void> {
    const group = init.group()
    if (group === undefined || !isLeader()) throw notLeader()
    const firstSequence = sequence + pending.size + 1
    const record = {
      aggregate: controllerAggregate,
      commandId: `${term}-${firstSequence}`,
      firstSequence,
      timeMs: clock.wallTime(),
      metadata: '{}',
      events: [{ type: command.type, version: 1, data: JSON.stringify(command) }],
    }
    const [payload] = encodeCommand([record], command.type)
    invariant(payload !== undefined, 'a record has a payload')
    const result = group.propose(payload)
    if (result.type === 'refused' && result.reason === 'overloaded') {
      throw new GlynError('OVERLOADED', 'controller: too many bytes are waiting to be committed')
    }
    if (result.type === 'refused') throw notLeader()
    init.touch()
    return new Promise<void>((resolve, reject) => pending.set(result.index, { resolve, reject }))
  }

  const proposeWithin = (command: ControllerCommand, timeoutMs: number): Promise<void> => {
    const late = (): GlynError => new GlynError('TIMEOUT', `the controller took longer than ${timeoutMs} ms`)
    return withHardDeadline(clock, timeoutMs, () => proposeHere(command), { late, outer: stopped.signal })
  }

  const notLeader = (): GlynError =>
    new GlynError('NOT_LEADER', describeLeader(), { details: { leader: leader() } })

  const describeLeader = (): string =>
    leader() === null ? init.whyLeaderless() : `this node does not lead the controller, ${leader()} does`

  const levelLeftMs = createLevelLeft({
    members: init.members,
    state: () => state,
    isLeader,
    leader,
    here: init.levelLeftMs,
  })

  async function requireLevel(
    needed: number,
    what: string,
    olderCode: ErrorCode = 'INVALID_ARGUMENT',
  ): Promise<void> {
    if (state.level >= needed) return
    throw levelError(state, needed, { what, leftMs: await levelLeftMs(), olderCode })
  }

  async function submit(command: ControllerCommand, options: { readonly timeoutMs: number }): Promise<void> {
    const deadline = clock.now() + options.timeoutMs
    let last: unknown
    while (clock.now() < deadline) {
      try {
        // Check the level here, because a leader of an older release would accept a command that it does not know.
        await requireLevel(commandLevels[command.type] ?? firstLevel, command.type)
        const target = leader()
        if (isLeader()) return await proposeWithin(command, deadline - clock.now())
        if (target === null) throw notLeader()
        const body = encodeJson(command)
        await rpc.request(target, proposeMethod, body, {
          timeoutMs: Math.min(attemptMsMax, deadline - clock.now()),
        })
        return
      } catch (error) {
        if (!(error instanceof GlynError) || !error.retryable) throw error
        const { leftMs = null } = (error.details ?? {}) as { readonly leftMs?: number | null }
        if (leftMs !== null && clock.now() + leftMs > deadline) throw error
        // Keep the previous error, which says more than a timeout caused by the overall deadline.
        const isCutOff = clock.now() >= deadline && hasCode(error, 'TIMEOUT')
        if (last === undefined || !isCutOff) last = error
      }
      await pause(clock, retryMs)
      stopped.signal.throwIfAborted()
    }
    const why = last instanceof Error ? `: ${last.message}` : ''
    throw new GlynError(
      'UNAVAILABLE',
      `the controller did not commit ${command.type} within ${Math.round(options.timeoutMs)} ms${why}`,
      {
        cause: last,
      },
    )
  }

  rpc.serve(proposeMethod, async (from, body) => {
    checkMember(state, from)
    const command = parseCommand(new TextDecoder().decode(body))
    log.debug({ from, command: command.type }, 'controller: a command arrived')
    await proposeWithin(command, attemptMsMax)
    return new Uint8Array()
  })

  return {
    state: () => state,
    onChange: listener => listeners.push(listener),
    through: () => through,
    isLeader,
    leader,
    describeLeader,
    submit,
    isAhead,
    requireLevel,
    levelLeftMs,
    committed,
    roleChanged,
    stop: () => stopped.abort(new GlynError('SHUTTING_DOWN', 'this node is stopping')),
  }
}

/** Whether the failure is transient, so that a retry may succeed. */
export const isTransientClusterError = (error: unknown): boolean =>
  hasCode(error, 'NOT_LEADER', 'UNAVAILABLE', 'TIMEOUT', 'PEER_UNREACHABLE', 'OUTCOME_UNKNOWN', 'OVERLOADED')
