// Counts the answers that wait for mesh clients towards the node's unsent bytes. Each send queue is bounded, but there
// can be a thousand clients. Members are never counted or disconnected.
import type { Cancel, Clock } from '../core/clock.ts'
import type { UnsentAccount, UnsentBytes } from '../core/meters/unsent-bytes.ts'
import type { Mesh } from './mesh.ts'

/** A shorter queue is not counted, so that ordinary calls cost no timer. */
const countedBytesMin = 64 * 1024
/** The mesh does not report that a queue has shrunk, so counted queues are polled. */
const pollIntervalMs = 50

export interface ClientQueues {
  /** Call this after a frame of this size was queued on the `rpc` channel. */
  queued(peerId: string, bytes: number): void
  /** Counts an answer while its parts wait for room in the queue. Returns undefined for a member. */
  holdAnswer(peerId: string, answer: Uint8Array): HeldAnswer | undefined
}

export interface HeldAnswer extends Pick<UnsentAccount, 'progress' | 'end'> {
  /** Whether the client was disconnected because of this answer. It may have connected again since. */
  isDropped(): boolean
}

export interface ClientQueuesInit {
  readonly mesh: Pick<Mesh, 'queuedBytes' | 'hangUp'>
  readonly clock: Pick<Clock, 'after'>
  readonly unsent: UnsentBytes
  isMember(peerId: string): boolean
}

interface CountedQueue {
  readonly account: UnsentAccount
  bytes: number
  release: Cancel
}

export function createClientQueues({ mesh, clock, unsent, isMember }: ClientQueuesInit): ClientQueues {
  const queues = new Map<string, CountedQueue>()
  let isPolling = false

  /** The client's requests fail with a retryable error, and it connects again. */
  const hangUp = (peerId: string): void => mesh.hangUp(peerId, 'the client does not read its answers')

  function update(peerId: string, addedBytes: number): void {
    const bytes = mesh.queuedBytes(peerId, 'rpc')
    const known = queues.get(peerId)
    if (bytes < countedBytesMin || isMember(peerId)) {
      known?.account.end()
      queues.delete(peerId)
      return
    }
    const queue = known ?? { account: unsent.open('mesh', () => hangUp(peerId)), bytes: 0, release() {} }
    queues.set(peerId, queue)
    const grownBytes = bytes - queue.bytes
    if (grownBytes < addedBytes) queue.account.progress()
    if (grownBytes !== 0) {
      // An account that holds nothing is not stalled, so it holds a placeholder while its size is replaced.
      const releasePlaceholder = queue.account.hold({}, 0)
      queue.release()
      queue.release = queue.account.hold({}, bytes)
      releasePlaceholder()
      queue.bytes = bytes
    }
    if (isPolling) return
    isPolling = true
    clock.after(pollIntervalMs, () => {
      isPolling = false
      for (const counted of [...queues.keys()]) update(counted, 0)
    })
  }

  return {
    queued: update,
    holdAnswer(peerId, answer) {
      if (isMember(peerId)) return undefined
      let isDropped = false
      const account = unsent.open(unsent.isAdmitted(answer) ? 'large-answer' : 'mesh', () => {
        isDropped = true
        hangUp(peerId)
      })
      account.hold(answer, answer.length)
      return { progress: account.progress, end: account.end, isDropped: () => isDropped }
    },
  }
}
