// A member's side of a round: it raises its clock to the stamp, and names its terms and the ends of its partitions.
import type { Clock } from '../../core/clock.ts'
import type { ReplicaId } from '../../core/partitions/replica-id.ts'
import type { PartitionEngine } from '../../replication/partition-engine.ts'
import type { StampClock } from '../../time/stamp-clock.ts'
import { type CloseAnswer, type CloseRequest, changesBetween } from './close-protocol.ts'
import type { Ends, ProposalLedger } from './proposal-ledger.ts'

/** After this wait for commits, a member answers with the partitions that it has. The caller asks again. */
export const holdMsMax = 250
/** A caller that was forgotten gets a full answer. */
const callersMax = 256

interface Standing {
  readonly revision: number
  readonly terms: ReadonlyMap<number, number>
  readonly voters: ReadonlyMap<number, readonly ReplicaId[]>
}

export interface CloseAnswers {
  answer(request: CloseRequest, from: string): Promise<CloseAnswer>
  /** Must be called after commits, changes of role, and a rise of the stamp bound. */
  review(): void
}

export function createCloseAnswers(init: {
  readonly engine: Pick<PartitionEngine, 'id' | 'revision' | 'partitions' | 'status' | 'stampBound'>
  readonly ledger: ProposalLedger
  readonly stamps: StampClock
  readonly clock: Clock
}): CloseAnswers {
  const { engine, ledger, stamps, clock } = init
  const lastSent = new Map<
    string,
    Omit<Standing, 'revision'> & Pick<Ends, 'ends'> & { readonly reading: number }
  >()
  const held = new Set<() => void>()
  let standing: Standing | undefined

  function currentStanding(): Standing {
    const revision = engine.revision()
    if (standing?.revision === revision) return standing
    const terms = new Map<number, number>()
    const voters = new Map<number, readonly ReplicaId[]>()
    for (const partition of engine.partitions()) {
      const status = engine.status(partition)
      if (status !== undefined) terms.set(partition, status.term)
      if (status?.canServe === true) voters.set(partition, status.configuration.voters)
    }
    standing = { revision, terms, voters }
    return standing
  }

  function toAnswer(
    { stamp, base }: CloseRequest,
    from: string,
    { ends, slow, isOutdated }: Ends,
  ): CloseAnswer {
    const { terms, voters } = currentStanding()
    const last = lastSent.get(from)
    const before = last?.reading === base ? last : undefined
    const reading = stamps.next() ?? 0
    if (last === undefined && lastSent.size >= callersMax) lastSent.clear()
    lastSent.set(from, { reading, ends, terms, voters })
    return {
      id: engine.id,
      reading,
      base: before?.reading ?? 0,
      stamp: engine.stampBound.covers(stamp) ? stamp : 0,
      isOutdated,
      slow,
      ends: changesBetween(before?.ends, ends),
      terms: changesBetween(before?.terms, terms),
      voters: changesBetween(before?.voters, voters),
    }
  }

  return {
    answer: (request, from) =>
      new Promise(resolve => {
        const { stamp } = request
        stamps.observe(stamp)
        const finish = (ends: Ends): void => {
          held.delete(check)
          cancel?.()
          resolve(toAnswer(request, from, ends))
        }
        const check = (): void => {
          const ends = ledger.endsAt(stamp)
          if (engine.stampBound.covers(stamp) && !ends.isCommitting) finish(ends)
        }
        let cancel: (() => void) | undefined
        held.add(check)
        check()
        if (held.has(check)) cancel = clock.after(holdMsMax, () => finish(ledger.endsAt(stamp)))
      }),
    review() {
      for (const check of held) check()
    },
  }
}
