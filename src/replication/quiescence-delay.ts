// Decides which Raft messages may wait for another frame. After each write, a group exchanges one round of heartbeats in
// order to quiesce. At a light load, that would take almost as many frames as the write itself.
import type { PartitionMessage } from './raft-frame.ts'

/** A message waits for two more ticks at most, which stays well below an election timeout. */
const recentTicks = 3

/** There is one for each receiver. */
export class QuiescenceDelay {
  /** By partition: the index that was last announced as committed or acknowledged, and when. */
  readonly #sent = new Map<number, { readonly index: number; readonly tick: number }>()

  /** Must see every message to the receiver. Returns true if the message only repeats an index that was just sent. */
  mayWait({ partition, message }: PartitionMessage, tick: number): boolean {
    if (message.type === 'commit-news') this.#sent.set(partition, { index: message.commit, tick })
    else if (message.type === 'append-response' && message.accepted)
      this.#sent.set(partition, { index: message.index, tick })
    if (message.type !== 'heartbeat' && message.type !== 'heartbeat-response') return false
    const sent = this.#sent.get(partition)
    if (sent === undefined || tick - sent.tick > recentTicks) return false
    return message.readRound === 0 && message.quiescentAt === sent.index
  }
}
