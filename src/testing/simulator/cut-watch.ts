// What cuts say, and when they are written. `order-watch.ts` takes them as they are; here they are measured against the rules of
// `core/event-order.ts`.
import { cutsAggregate, cutsPartition, type Reach, toCut } from '../../core/event-order.ts'
import { controllerPartition } from '../../core/partition-of.ts'
import { eventIdOf, type StoredEvent } from '../../core/record.ts'
import type { Canon } from './canon.ts'
import type { About } from './story.ts'

/** Twenty a second, by a clock that runs fast. */
const paceMsMin = 45
/** A longer history is sorted in pieces, and not event by event. */
const sortedEntriesMax = 10_000
/** From the moment in which the old history is sorted to the time of its cut. */
const sortingMsMax = 5000

export interface CutWatch {
  /** The rows of one command were committed. */
  committed(rows: readonly StoredEvent[]): void
  /** The cluster begins here: what was committed so far came from a backup. */
  begin(): void
  /** The cuts of this list count now: they name nothing but what is committed. */
  counts(list: string): void
  /** Through which index the cuts of the newest list reach. Undefined without a cut. */
  reachOf(partition: number): number | undefined
}

export function createCutWatch(init: {
  readonly canon: () => Canon
  readonly now: () => number
  /** Somebody asks for the order. */
  readonly isAskedFor: boolean
  /** A member that runs a release which knows no cuts. */
  readonly olderMember: () => string | undefined
  readonly violated: (text: string, about: About) => void
}): CutWatch {
  const { canon, now } = init
  const complain = (text: string): void => init.violated(text, { partition: cutsPartition })
  let hasBegun = false
  let list: string | undefined
  let reached = new Map<number, number>()
  /** How far the partitions were, at least, when somebody asked for the order. */
  const before = new Map<number, number>()
  let isAsked = false
  /** Of the leader that wrote the last cut. */
  let leadership = { term: 0, sinceMs: 0, count: 0, idle: 0, lastIndex: 0 }

  function checkCommitted(what: string, reaches: Iterable<Reach>): void {
    for (const [partition, index] of reaches) {
      const { length } = canon().log(partition)
      if (index > length)
        complain(
          `${what} names entry ${index} of partition ${partition}, which is committed through ${length}`,
        )
    }
  }

  function checkPace({ index }: StoredEvent, reaches: readonly Reach[]): void {
    const term = canon().log(cutsPartition)[index - 1]?.entry.term ?? 0
    if (leadership.term !== term) leadership = { term, sinceMs: now(), count: 0, idle: 0, lastIndex: 0 }
    leadership.count += 1
    leadership.idle = reaches.length === 0 && index === leadership.lastIndex + 1 ? leadership.idle + 1 : 0
    leadership.lastIndex = index
    const tookMs = now() - leadership.sinceMs
    if (tookMs < (leadership.count - 2) * paceMsMin)
      complain(`${leadership.count} cuts were written in ${Math.round(tookMs)} ms`)
    // One may repeat another whose outcome was not known.
    if (leadership.idle > 2) complain(`cuts are written through entry ${index}, though nothing else happens`)
  }

  function checkLive({ index }: StoredEvent, reaches: readonly Reach[]): void {
    const partitions = reaches.map(([partition]) => partition)
    if (partitions.some((partition, place) => partition <= (partitions[place - 1] ?? cutsPartition)))
      complain(`the cut in entry ${index} goes through the partitions in the order ${partitions.join(', ')}`)
  }

  function checkHistory(cut: StoredEvent, reaches: readonly Reach[]): void {
    const ends = new Map(reaches)
    for (const [partition, index] of before)
      if ((ends.get(partition) ?? 0) < index)
        complain(`the first cut leaves out ${partition}:${index}, which is from before the order`)
    if ([...ends.values()].reduce((sum, index) => sum + index, 0) > sortedEntriesMax) return
    const events = eventsOf(canon(), reaches)
    // What was in the future then is not known to the millisecond.
    const moments = events
      .map(({ timeMs }) => timeMs)
      .filter(timeMs => timeMs <= cut.timeMs && timeMs > cut.timeMs - sortingMsMax)
    const late = firstOutOfTime(events, cut.timeMs)
    if (late === undefined || moments.some(timeMs => firstOutOfTime(events, timeMs - 1) === undefined)) return
    complain(`the history from before the first cut is not sorted by time: ${eventIdOf(late)} comes too late`)
  }

  return {
    committed([cut]) {
      isAsked ||= canon()
        .log(controllerPartition)
        .some(({ record }) => record?.events[0]?.type === 'begin-cuts')
      if (cut !== undefined && !isAsked) before.set(cut.partition, cut.index)
      if (cut?.aggregateType !== cutsAggregate.type) return
      const { reaches } = toCut(cut)
      if (cut.aggregateId !== list) reached = new Map()
      list = cut.aggregateId
      reached = new Map([...reached, ...reaches, [cutsPartition, cut.index]])
      if (!hasBegun) return
      if (!init.isAskedFor) complain(`entry ${cut.index} is a cut, though nobody has asked for the order`)
      const older = init.olderMember()
      if (older !== undefined) complain(`entry ${cut.index} is a cut, which ${older} does not understand`)
      checkCommitted(`the cut in entry ${cut.index}`, reaches)
      checkPace(cut, reaches)
      if (cut.sequence === 1) checkHistory(cut, reaches)
      else checkLive(cut, reaches)
    },
    begin() {
      hasBegun = true
    },
    counts(id) {
      isAsked = true
      if (id === list) checkCommitted('the list of cuts that goes on', reached)
    },
    reachOf: partition => (list === undefined ? undefined : (reached.get(partition) ?? 0)),
  }
}

/** In the order of the cut. */
function eventsOf(canon: Canon, reaches: readonly Reach[]): readonly StoredEvent[] {
  const taken = new Map<number, number>()
  return reaches.flatMap(([partition, throughIndex]) => {
    const afterIndex = taken.get(partition) ?? 0
    taken.set(partition, throughIndex)
    return canon.events(partition).filter(({ index }) => index > afterIndex && index <= throughIndex)
  })
}

/** Each event counts with the latest time so far in its partition, but for those after `nowMs`. */
function firstOutOfTime(events: readonly StoredEvent[], nowMs: number): StoredEvent | undefined {
  const latest = new Map<number, number>()
  let lastMs = 0
  return events.find(({ partition, timeMs }) => {
    const countsMs = Math.max(latest.get(partition) ?? 0, timeMs > nowMs ? 0 : timeMs)
    latest.set(partition, countsMs)
    const isLate = countsMs < lastMs
    lastMs = countsMs
    return isLate
  })
}
