// Linearizable reads of one partition: one round of heartbeats confirms the leadership for every read of a turn (Raft thesis 6.4).
import type { Clock } from '../core/clock.ts'
import type { GlynError } from '../core/errors.ts'
import type { ConfirmedRead } from '../raft/raft.ts'
import type { PartitionEngine } from '../replication/partition-engine.ts'
import { notLeader, unknownOutcome } from './leaderships.ts'

export interface ReadBarrier {
  /**
   * Resolves once a quorum has confirmed that this node led after the call, and the state includes all earlier entries
   * and the one at `proposedIndex`.
   */
  pass(proposedIndex?: number): Promise<void>
  /** Resolves once this leader has committed the entry. It contacts no other node. */
  reached(index: number): Promise<void> | undefined
  /** Called when a heartbeat round has finished. */
  confirmed(read: ConfirmedRead): void
  /** Entries up to this index are committed. */
  committed(commitIndex: number): void
  /** Called when the leadership is lost. Waiting reads fail with this error. */
  end(error: GlynError): void
}

interface Waiting<Value> {
  readonly resolve: (value: Value) => void
  readonly reject: (error: GlynError) => void
}

export function createReadBarrier(init: {
  readonly engine: Pick<PartitionEngine, 'group' | 'status' | 'touch'>
  readonly clock: Clock
  readonly partition: number
  readonly commitIndex: number
  /** Returns a unique round id, so that a round of an earlier leadership is never mistaken for a current one. */
  readonly nextRound: () => number
}): ReadBarrier {
  const { engine, clock, partition } = init
  let { commitIndex } = init
  let isLeading = true
  /** The round that all reads of this turn join. */
  let next: Promise<number> | undefined
  /** The heartbeat rounds in flight. */
  const rounds = new Map<number, Waiting<number>>()
  /** Confirmed reads that wait for their index. */
  let behind: (Waiting<void> & { readonly index: number })[] = []

  function start(): Promise<number> {
    const { promise, resolve, reject } = Promise.withResolvers<number>()
    // The round begins in the next turn, so that every read of this turn joins it; a later read starts its own.
    clock.soon(() => {
      next = undefined
      const context = init.nextRound()
      if (!isLeading || engine.group(partition)?.readIndex(context) !== true) {
        reject(notLeader(partition, engine.status(partition)))
        return
      }
      rounds.set(context, { resolve, reject })
      engine.touch(partition)
    })
    return promise
  }

  function reached(index: number): Promise<void> | undefined {
    if (!isLeading) throw unknownOutcome(partition)
    if (index <= commitIndex) return undefined
    return new Promise<void>((resolve, reject) => {
      behind.push({ index, resolve, reject })
    })
  }

  return {
    async pass(proposedIndex = 0) {
      next ??= start()
      await reached(await next)
      await reached(proposedIndex)
    },
    reached,
    confirmed({ context, index }) {
      const round = rounds.get(context)
      if (round === undefined) return
      rounds.delete(context)
      if (index === null) round.reject(unknownOutcome(partition))
      else round.resolve(index)
    },
    committed(index) {
      commitIndex = index
      if (behind.length === 0) return
      const reads = behind
      behind = reads.filter(read => read.index > commitIndex)
      for (const read of reads) if (read.index <= commitIndex) read.resolve()
    },
    end(error) {
      isLeading = false
      for (const round of rounds.values()) round.reject(error)
      for (const read of behind) read.reject(error)
    },
  }
}
