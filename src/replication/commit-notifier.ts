// Notifies followers of new commit indexes. They usually learn them from the group's next append. Otherwise the
// notification is piggybacked on other frames, because a frame costs a busy node more than an entry. Only a follower
// whose reader waits gets a frame of its own at once.
import type { Clock } from '../core/clock.ts'
import type { ReplicaId } from '../core/partitions/replica-id.ts'
import type { RaftGroup } from './raft-groups.ts'
import type { RaftOutbox } from './raft-transport.ts'

/**
 * How long a notification waits for a frame to join, if others were sent recently. After an idle period it is sent at
 * once.
 */
const delayMsMax = 5

export interface CommitIndexNotifier {
  /** Records that some followers do not know the group's commit index. */
  notifySoon(group: RaftGroup): void
  /** Makes `piggyback` send each commit to this follower at once, until it has been sent this index. */
  expedite(group: RaftGroup, to: ReplicaId, index: number): void
  /** Adds pending notifications to the outgoing frames. It must be called before they are flushed. */
  piggyback(): void
}

export function createCommitIndexNotifier(init: {
  readonly clock: Clock
  readonly outbox: Pick<RaftOutbox, 'post' | 'receivers'>
  /** Runs consensus code and handles its errors. */
  readonly guard: (action: () => void) => void
  /** Schedules a group that has messages to send. */
  readonly schedule: (group: RaftGroup) => void
}): CommitIndexNotifier {
  const { clock, outbox, guard, schedule } = init
  /** The groups with pending notifications and when each began to wait, oldest first. */
  const pending = new Map<RaftGroup, number>()
  /** The last request of each follower. */
  const expedited = new Map<ReplicaId, { readonly group: RaftGroup; readonly index: number }>()
  let notifiedAt = Number.NEGATIVE_INFINITY
  let isScheduled = false

  /** Sends the notifications that found no frame to join. */
  function notifyRemaining(): void {
    isScheduled = false
    notifiedAt = clock.now()
    for (const group of pending.keys()) {
      group.raft.sendCommitIndex()
      if (group.raft.hasReady()) schedule(group)
    }
    pending.clear()
  }

  function waitForFrames(): void {
    const [since] = pending.values()
    const waitMs = since === undefined ? 0 : since + delayMsMax - clock.now()
    if (since === undefined) isScheduled = false
    else if (waitMs > 0) clock.after(waitMs, waitForFrames)
    else guard(notifyRemaining)
  }

  function sendExpedited(): void {
    for (const [to, { group, index }] of expedited) {
      const message = group.raft.commitUpdateFor(to)
      if (message !== null) outbox.post(group.partition, [message])
      if (message?.type === 'commit-news' && message.commit >= index) expedited.delete(to)
    }
  }

  return {
    notifySoon(group) {
      const now = clock.now()
      if (!pending.has(group)) pending.set(group, now)
      if (isScheduled) return
      isScheduled = true
      if (now - notifiedAt < delayMsMax) waitForFrames()
      else clock.soon(() => guard(notifyRemaining))
    },
    expedite: (group, to, index) => void expedited.set(to, { group, index }),
    piggyback() {
      if (pending.size === 0) return
      sendExpedited()
      const receivers = outbox.receivers()
      for (const group of pending.keys()) {
        for (const to of receivers) {
          const message = group.raft.commitUpdateFor(to)
          if (message === null) continue
          outbox.post(group.partition, [message])
          notifiedAt = clock.now()
        }
        if (group.raft.hasNewCommitIndex) continue
        pending.delete(group)
        // A commit that left with an append also shows that the node is not idle.
        notifiedAt = clock.now()
      }
    },
  }
}
