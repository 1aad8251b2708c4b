// This node's state in one partition: how far its cache is, and where it stands in taking or holding the leadership.
import { invariant } from '../core/assert.ts'
import { peerIdOf, type ReplicaId } from '../core/partitions/replica-id.ts'
import type { Entry, EntryKind } from '../raft/entry.ts'
import { entryBytes } from '../raft/entry-bytes.ts'
import type { RoleChange } from '../raft/raft.ts'
import type { GroupListener } from '../replication/raft-groups.ts'
import { hashEntry } from '../store/hash-entry.ts'
import { endOf } from './log-end.ts'
import type { LogEnd } from './log-store.ts'

/**
 * - `following`: it reads what other nodes commit.
 * - `filling`: it has won the partition's row, and reads the entries of earlier leaders.
 * - `starting`: it commits its `noop`.
 * - `opening`: it leads, and waits until the cache has the `noop`.
 * - `serving`: it leads, and its state is complete.
 * - `transferring`: it accepts nothing new, commits its queue, and then writes its successor into the row.
 */
export type Phase = 'following' | 'filling' | 'starting' | 'opening' | 'serving' | 'transferring'

/** Every phase can also end in `following`. */
const nextPhase: Readonly<Record<Phase, Phase | null>> = {
  following: 'filling',
  filling: 'starting',
  starting: 'opening',
  opening: 'serving',
  serving: 'transferring',
  transferring: null,
}

export interface LogGroupInit {
  readonly partition: number
  readonly self: ReplicaId
  readonly cached: LogEnd
  /** The term of the last cached entry. */
  readonly term: number
  readonly listener: GroupListener
  /** Called before the listener. */
  readonly onRoleChanged: (change: RoleChange) => void
}

/** The indexes keep this order: `cached` <= `accepted` <= `confirmed`. On a leader, `accepted` equals `confirmed`. */
export class LogGroup {
  readonly partition: number
  readonly listener: GroupListener
  readonly #init: LogGroupInit

  phase: Phase = 'following'
  /** The row's term as far as this node knows. */
  term: number
  /** It names this node only while it leads. */
  leader: ReplicaId | null = null
  /** The leader's peer id and the term. It is a new object after each role change. */
  known: { readonly leader: string | null; readonly term: number }
  /** Rises when a leadership ends, so that the result of an earlier statement cannot affect a later leadership. */
  epoch = 0
  /** Non-null exactly while `transferring`. */
  successor: ReplicaId | null = null

  /** The last entry that the cache has and the listener knows. */
  cached: LogEnd
  /** The last entry that was handed to the cache's writer. */
  accepted: LogEnd
  /** The last entry that is known to be durable in the database. */
  confirmed: LogEnd
  /** The last entry that this leadership has created. It is meaningless in `following` and `filling`. */
  proposed: LogEnd
  /** The entries of the last write to the cache, which readers ask for next. */
  recent: readonly Entry[] = []

  /** The proposals that no statement has taken yet. The entries of one proposal are never split. */
  queue: (readonly Entry[])[] = []
  /** The size of the proposed entries that the cache does not have yet. */
  pendingBytes = 0
  /** The contexts of the reads that no statement has taken yet. */
  reads: number[] = []

  constructor(init: LogGroupInit) {
    this.#init = init
    this.partition = init.partition
    this.listener = init.listener
    this.term = init.term
    this.known = { leader: null, term: init.term }
    this.cached = init.cached
    this.accepted = init.cached
    this.confirmed = init.cached
    this.proposed = init.cached
  }

  /** Whether the listener was notified that this node leads. */
  get isLeading(): boolean {
    return this.phase === 'opening' || this.canServe
  }

  get canServe(): boolean {
    return this.phase === 'serving' || this.phase === 'transferring'
  }

  /** Gives up any claim to the partition. Proposals and reads that are still open have an unknown outcome. */
  follow(term: number, leader: ReplicaId | null, reason: string): void {
    invariant(leader !== this.#init.self, () => `partition ${this.partition}: a node cannot follow itself`)
    if (this.phase === 'following' && term === this.term && leader === this.leader) return
    const { reads } = this
    if (this.phase !== 'following') this.epoch += 1
    this.phase = 'following'
    this.term = term
    this.leader = leader
    this.successor = null
    this.queue = []
    this.reads = []
    this.pendingBytes = 0
    this.#notify(reason)
    for (const context of reads) this.listener.read({ context, index: null })
  }

  /** The takeover has confirmed the row's end, and no other node can extend it in this term. */
  fill(term: number, end: LogEnd): void {
    this.follow(term, null, 'this node is taking over')
    this.#enter('filling')
    this.confirmed = end
  }

  /** `marker` is a command that commits together with the `noop`, and before it. */
  start(marker: Uint8Array | undefined): void {
    invariant(
      this.cached.index === this.confirmed.index,
      () =>
        `partition ${this.partition}: the cache ends at ${this.cached.index}, not ${this.confirmed.index}`,
    )
    this.#enter('starting')
    this.proposed = this.cached
    const first = marker === undefined ? [] : [this.#propose('command', marker)]
    this.queue.push([...first, this.#propose('noop', new Uint8Array())])
  }

  open(): void {
    this.#enter('opening')
    this.leader = this.#init.self
    this.#notify('took over')
  }

  serve(): void {
    this.#enter('serving')
    this.#notify('committed an entry of its term')
  }

  transfer(successor: ReplicaId): void {
    this.#enter('transferring')
    this.successor = successor
  }

  /** Queues consecutive entries that commit together. */
  enqueue(kind: EntryKind, payloads: readonly Uint8Array[]): void {
    this.queue.push(payloads.map(payload => this.#propose(kind, payload)))
  }

  #propose(kind: EntryKind, payload: Uint8Array): Entry {
    const { index, hash } = this.proposed
    const entry = { index: index + 1, term: this.term, kind, payload, hash }
    entry.hash = hashEntry(hash, entry)
    this.proposed = endOf(entry)
    this.pendingBytes += entryBytes(entry)
    return entry
  }

  #enter(phase: Phase): void {
    invariant(
      nextPhase[this.phase] === phase,
      () => `partition ${this.partition}: ${phase} cannot follow ${this.phase}`,
    )
    this.phase = phase
  }

  #notify(reason: string): void {
    const { term, leader, canServe } = this
    this.known = { leader: leader === null ? null : peerIdOf(leader), term }
    const change: RoleChange = {
      role: this.isLeading ? 'leader' : 'follower',
      term,
      leader,
      canServe,
      reason,
    }
    this.#init.onRoleChanged(change)
    this.listener.roleChanged(change)
  }
}
