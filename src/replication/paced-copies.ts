// Sends history to lagging replicas that do not fetch it in bulk. The chunks are small and paced, so that commands take
// priority. Each node gets one chunk at a time, one partition after another, so its voting replicas wait for at most one.

import type { Cancel, Clock } from '../core/clock.ts'
import { hasCode } from '../core/errors.ts'
import { HistoryOffloaded } from '../core/history/history-offloaded.ts'
import { controllerPartition } from '../core/partitions/partition-of.ts'
import { peerIdOf, type ReplicaId } from '../core/partitions/replica-id.ts'
import { type CopyPace, pauseMsAfter } from './copy-pace.ts'
import type { RaftGroup } from './raft-groups.ts'
import { transferToBestVoter } from './raft-ticker.ts'

/** A chunk costs each of the two nodes a few milliseconds, during which their commands wait. */
const chunkBytes = 128 * 1024
/** Used when a replica keeps falling behind, because commands arrive faster than chunks. */
const largeChunkBytes = 256 * 1024
/** After this long, an unanswered chunk no longer blocks other partitions. */
const answerMsMax = 2000

export interface PacedCopies {
  /** Must be called after each turn of a group. */
  follow(group: RaftGroup): void
  stop(): void
}

/** A node that lacks history of at least one partition. */
interface Receiver {
  /** The groups that copy to the node, in the order of their turns. */
  readonly groups: Map<RaftGroup, ReplicaId>
  /** The chunk in flight. */
  sent: { readonly group: RaftGroup; readonly at: number; readonly entriesLeft: number } | null
  /** True if the last chunk did not reduce the number of remaining entries. */
  isFallingBehind: boolean
  cancel: Cancel | undefined
}

/** A node cannot start without the controller's log. */
const controllerFirst = (
  [a]: readonly [RaftGroup, ReplicaId],
  [b]: readonly [RaftGroup, ReplicaId],
): number => Number(b.partition === controllerPartition) - Number(a.partition === controllerPartition)

export function createPacedCopies(init: {
  readonly clock: Clock
  readonly pace: CopyPace
  /** Runs consensus code and handles its errors. */
  readonly guard: (action: () => void) => void
  /** Schedules a group that has messages to send. */
  readonly schedule: (group: RaftGroup) => void
}): PacedCopies {
  const { clock, pace, guard, schedule } = init
  /** Keyed by peer id. */
  const receivers = new Map<string, Receiver>()

  function receiverOf(to: ReplicaId): Receiver {
    const peerId = peerIdOf(to)
    const known = receivers.get(peerId)
    if (known !== undefined) return known
    const receiver: Receiver = { groups: new Map(), sent: null, isFallingBehind: false, cancel: undefined }
    receivers.set(peerId, receiver)
    return receiver
  }

  function follow(group: RaftGroup): void {
    if (!group.raft.isCopying && receivers.size === 0) return
    const copies = group.raft.isCopying ? group.raft.copies() : []
    for (const { to } of copies) receiverOf(to).groups.set(group, to)
    for (const [peerId, receiver] of receivers) {
      if (!receiver.groups.has(group)) continue
      const copy = copies.find(({ to }) => peerIdOf(to) === peerId)
      if (copy === undefined) receiver.groups.delete(group)
      if (receiver.sent?.group === group && copy?.isInFlight !== true)
        answered(receiver, copy?.entriesLeft ?? 0)
      if (receiver.groups.size > 0) wait(receiver, 0)
      else forget(peerId, receiver)
    }
  }

  function answered(receiver: Receiver, entriesLeft: number): void {
    const { sent } = receiver
    if (sent === null) return
    receiver.sent = null
    receiver.isFallingBehind = entriesLeft >= sent.entriesLeft
    receiver.cancel?.()
    receiver.cancel = undefined
    wait(receiver, receiver.isFallingBehind ? 0 : pauseMsAfter(clock.now() - sent.at, pace.pauseRatio()))
  }

  /** Schedules the next chunk, unless it is already scheduled. */
  function wait(receiver: Receiver, ms: number): void {
    receiver.cancel ??= clock.after(ms, () => {
      receiver.cancel = undefined
      guard(() => send(receiver))
    })
  }

  function send(receiver: Receiver): void {
    const { sent, groups } = receiver
    if (sent !== null) {
      // The group moves to the back of the queue.
      const to = groups.get(sent.group)
      groups.delete(sent.group)
      if (to !== undefined) groups.set(sent.group, to)
      receiver.sent = null
    }
    let isRefused = false
    for (const [group, to] of [...groups].sort(controllerFirst)) {
      const copy = group.raft.copies().find(one => one.to === to)
      if (copy === undefined) groups.delete(group)
      if (copy === undefined || copy.isInFlight) continue
      if (!trySend(group, to, receiver.isFallingBehind ? largeChunkBytes : chunkBytes)) {
        groups.delete(group)
        groups.set(group, to)
        isRefused = true
        continue
      }
      receiver.sent = { group, at: clock.now(), entriesLeft: copy.entriesLeft }
      schedule(group)
      wait(receiver, answerMsMax)
      return
    }
    if (isRefused) wait(receiver, answerMsMax)
  }

  /**
   * Returns false if the next entries are unavailable. The store reports damage, and another replica copies them once
   * it leads.
   */
  function trySend(group: RaftGroup, to: ReplicaId, bytesMax: number): boolean {
    try {
      group.raft.sendCopy(to, bytesMax)
      return true
    } catch (error) {
      // The entries are being fetched from the archive.
      if (error instanceof HistoryOffloaded) return false
      if (!hasCode(error, 'STORE_CORRUPT')) throw error
      transferToBestVoter(group)
      schedule(group)
      return false
    }
  }

  function forget(peerId: string, receiver: Receiver): void {
    receiver.cancel?.()
    receivers.delete(peerId)
  }

  return {
    follow,
    stop() {
      for (const [peerId, receiver] of receivers) forget(peerId, receiver)
    },
  }
}
