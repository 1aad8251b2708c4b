// Ticks all Raft groups of a node. If the process or its disk stalls, other nodes get the chance to lead.
import type { Cancel, Clock } from '../core/clock.ts'
import type { Log } from '../core/log.ts'
import type { NodeHeartbeats } from './node-heartbeats.ts'
import type { RaftGroup } from './raft-groups.ts'

/** A write that takes longer counts as stalled, and leaderships move to nodes with working disks. */
const writeMsMax = 2000

export interface RaftTicker {
  start(): void
  stop(): void
}

export function createRaftTicker(init: {
  readonly clock: Clock
  readonly log: Log
  readonly timing: { readonly tickMs: number; readonly electionTicks: number }
  readonly peerId: string
  readonly groups: ReadonlyMap<number, RaftGroup>
  /** Returns the age of the oldest pending write at `now`. */
  readonly writeMsAt: (now: number) => number
  readonly heartbeats: Pick<NodeHeartbeats, 'tick'>
  /** Runs consensus code and handles its errors. */
  readonly guard: (action: () => void) => void
  /** Schedules the group for the next turn. */
  readonly schedule: (group: RaftGroup) => void
  /** Sends the messages of the scheduled groups without waiting for the next turn. */
  readonly sendNow: () => void
}): RaftTicker {
  const { clock, log, timing, groups, guard, schedule } = init
  let cancelTick: Cancel = () => {}
  let lastTickAt = 0
  let isStopped = false
  let isDiskStalled = false

  function scheduleTick(): void {
    cancelTick = clock.after(timing.tickMs, onTickDue, 'tick')
  }

  function onTickDue(): void {
    // Queued inbound messages are processed before time advances (rule R14).
    clock.soon(() => guard(tick))
    if (!isStopped) scheduleTick()
  }

  function tick(): void {
    const now = clock.now()
    const ticksLost = Math.max(0, Math.floor((now - lastTickAt) / timing.tickMs) - 1)
    lastTickAt = now
    const isStalled = ticksLost >= timing.electionTicks
    if (isStalled)
      log.warn(
        { lostMs: ticksLost * timing.tickMs },
        'raft: this process was stalled; its leaderships are checked again',
      )
    if (!isStalled) watchDisk(now)
    if (!isStalled) init.heartbeats.tick(ticksLost)
    for (const group of groups.values()) {
      if (isStalled) group.raft.stalled()
      else if (group.raft.isQuiescent) continue
      else group.raft.tick()
      if (isStalled || group.raft.hasReady()) schedule(group)
    }
    // The turns of the event loop are long, and one more of them could cost the leaderships.
    if (ticksLost > 0 && !isStalled) init.sendNow()
  }

  /** A leader with a stalled disk can commit but not reply, so other nodes should lead until it recovers. */
  function watchDisk(now: number): void {
    const waitedMs = init.writeMsAt(now)
    if (waitedMs < writeMsMax) {
      if (isDiskStalled) log.info({}, 'raft: the disk works again')
      isDiskStalled = false
      return
    }
    if (!isDiskStalled) {
      log.warn(
        { waitedMs: Math.round(waitedMs) },
        'raft: a write is stalled; this node hands over its leaderships until the disk works again',
      )
    }
    isDiskStalled = true
    for (const group of groups.values()) if (group.known.leader === init.peerId) transferToBestVoter(group)
  }

  return {
    start() {
      lastTickAt = clock.now()
      scheduleTick()
    },
    stop() {
      isStopped = true
      cancelTick()
    },
  }
}

/** Transfers the leadership to the most up-to-date eligible voter, if there is one. */
export function transferToBestVoter({ raft }: RaftGroup): void {
  const { transferTarget, progress } = raft.status()
  if (transferTarget !== null) return
  const candidates = progress.filter(({ voter, active, caughtUp }) => voter && active && caughtUp)
  const [transferee] = candidates.sort((a, b) => b.match - a.match)
  if (transferee !== undefined) raft.transferLeadership(transferee.id)
}
