// Queues outgoing messages. Some can be sent immediately, and others must wait until the state that they report is
// durable.
import type { RaftMessage } from './message.ts'

const noMessages: readonly RaftMessage[] = []

/**
 * Appends, heartbeats, heartbeat responses, pre-vote requests and timeout-now are sent immediately, because they
 * promise nothing about this replica's disk. A leader's term was durable before it requested votes, and a heartbeat
 * response only names the current leader.
 *
 * Vote requests, vote responses, append responses and pre-vote responses are sent after the write.
 */
export class Outbox {
  #atOnce: RaftMessage[] = []
  #afterWrite: RaftMessage[] = []

  get hasAtOnce(): boolean {
    return this.#atOnce.length > 0
  }

  get hasAfterWrite(): boolean {
    return this.#afterWrite.length > 0
  }

  send(message: RaftMessage): void {
    this.#atOnce.push(message)
  }

  /**
   * Queues a message until the current in-memory state is durable. A repeat of the last queued append response is
   * dropped.
   */
  sendAfterWrite(message: RaftMessage): void {
    const last = this.#afterWrite.at(-1)
    if (last !== undefined && isSameResponse(last, message)) return
    this.#afterWrite.push(message)
  }

  /**
   * Drops messages of earlier terms, because the entries that they acknowledge may be truncated before they are
   * written.
   */
  forgetBelow(term: number): void {
    if (this.hasAfterWrite) this.#afterWrite = this.#afterWrite.filter(message => message.term >= term)
  }

  takeAtOnce(): readonly RaftMessage[] {
    if (!this.hasAtOnce) return noMessages
    const messages = this.#atOnce
    this.#atOnce = []
    return messages
  }

  takeAfterWrite(): readonly RaftMessage[] {
    if (!this.hasAfterWrite) return noMessages
    const messages = this.#afterWrite
    this.#afterWrite = []
    return messages
  }
}

/**
 * The leader probes with every heartbeat, so a disk that stalls for hours would otherwise queue a million responses.
 */
function isSameResponse(a: RaftMessage, b: RaftMessage): boolean {
  if (a.type !== 'append-response' || b.type !== 'append-response') return false
  const isSamePosition = a.index === b.index && a.hintIndex === b.hintIndex && a.hintTerm === b.hintTerm
  return a.to === b.to && a.term === b.term && a.accepted === b.accepted && isSamePosition
}
