// Linearizable reads on the leader (ReadIndex, Raft thesis 6.4). All reads of one turn share a round of heartbeats.
import type { ConfirmedRead } from './raft.ts'

/** The limit on pending reads per partition. Further reads are refused. */
const readsMax = 10_000

interface RoundRead {
  readonly context: number
  readonly index: number
  readonly round: number
}

export class ReadQueue {
  /** The reads that are not in a round yet. */
  #waiting: number[] = []
  /** The reads in unconfirmed rounds, oldest first. */
  #asked: RoundRead[] = []
  #round = 0

  /** Returns false if the queue is full. */
  add(context: number): boolean {
    if (this.#waiting.length + this.#asked.length >= readsMax) return false
    this.#waiting.push(context)
    return true
  }

  get isEmpty(): boolean {
    return this.#waiting.length + this.#asked.length === 0
  }

  get hasWaiting(): boolean {
    return this.#waiting.length > 0
  }

  get round(): number {
    return this.#round
  }

  /** The round that every heartbeat repeats until it is confirmed, or 0. */
  get openRound(): number {
    return this.#asked.length > 0 ? this.#round : 0
  }

  /** Puts the waiting reads into a new round. They will be served from a state that includes `commitIndex`. */
  startRound(commitIndex: number): void {
    this.#round += 1
    for (const context of this.#waiting) {
      this.#asked.push({ context, index: commitIndex, round: this.#round })
    }
    this.#waiting = []
  }

  /** Returns the reads confirmed by a majority's acknowledgement of `round`, which covers earlier rounds too. */
  confirm(round: number): readonly ConfirmedRead[] {
    const first = this.#asked.findIndex(read => read.round > round)
    return this.#asked.splice(0, first < 0 ? this.#asked.length : first)
  }

  /** Invalidates the open rounds and moves their reads to the next one. */
  restart(): void {
    this.#waiting = [...this.#asked.map(read => read.context), ...this.#waiting]
    this.#asked = []
  }

  /** Fails all reads after a loss of leadership. They must be retried on the new leader. */
  lose(): readonly ConfirmedRead[] {
    this.restart()
    const lost = this.#waiting.map(context => ({ context, index: null }))
    this.#waiting = []
    return lost
  }
}
