// Checks that the global order is causal, unless a node has reported meanwhile that it cannot guarantee that:
// - The effect of a handler or a process manager follows the event that triggered it.
// - A compensation follows the event that caused the rejection.
// - A command follows the position that it was sent `after`.
// With stamps, the first two need only the higher stamp, without exception. `cut-watch.ts` checks that cuts respect it.
import type { AggregateKey, Metadata } from '../../../core/aggregate/command.ts'
import { causationName, isSystemType } from '../../../core/aggregate/system-types.ts'
import { eventIdOf, type StoredEvent } from '../../../core/events/record.ts'
import { cutsAggregate } from '../../../core/history/event-order.ts'
import { parseToken } from '../../../core/history/token.ts'
import type { NodeParts } from '../../../node/node-parts.ts'
import type { TraceSubject } from '../trace.ts'
import type { CommitOracle } from './commit-oracle.ts'
import { followOrder } from './order-watch.ts'

export interface CauseWatch {
  /** The rows of one command were committed. */
  committed(rows: readonly StoredEvent[]): void
  /** Collects the last report of a node that is exiting. */
  ends(parts: NodeParts): void
}

export function createCauseWatch(init: {
  readonly oracle: () => CommitOracle
  readonly now: () => number
  /** The parts of the running nodes. */
  readonly parts: () => readonly NodeParts[]
  /** Returns the event behind the rejection that led a process manager to send this command. */
  readonly refusedBecauseOf: (commandId: string) => string | undefined
  /** Returns the position token that a client sent with this command. */
  readonly afterOf: (aggregate: AggregateKey, commandId: string) => string | undefined
  readonly violated: (text: string, about: TraceSubject) => void
}): CauseWatch {
  const { now, violated } = init
  const committedMs = new Map<string, number>()
  const stamps = new Map<string, number | undefined>()
  /** By event id, the events that must precede it. */
  const causes = new Map<string, readonly string[]>()
  /** By partition, the last time that a node reported that effects may precede their causes. */
  const reportedMs = new Map<number, number>()
  let dueInOrder: (() => readonly StoredEvent[]) | undefined
  let due: readonly StoredEvent[] = []
  let ordered = new Set<string>()
  /** The current list of cuts. Events that were committed before its first cut have no causal guarantee. */
  let list = { id: '', fromMs: 0 }

  function collectUnordered(parts: NodeParts): void {
    for (const partition of parts.order?.unordered()?.partitions ?? []) reportedMs.set(partition, now())
  }

  /** Returns the last event of a partition up to this index. */
  const eventAt = (partition: number, index: number): StoredEvent | undefined =>
    init
      .oracle()
      .events(partition)
      .findLast(event => event.index <= index)

  function causesOf(row: StoredEvent): readonly string[] {
    const { aggregateType: type, aggregateId: id, commandId } = row
    const isReported = (cause: string): boolean => {
      const partition = init.oracle().aggregate(keyOf(cause))?.partition ?? 0
      return (reportedMs.get(partition) ?? -1) >= (committedMs.get(cause) ?? 0)
    }
    const trigger = (JSON.parse(row.metadata) as Metadata)[causationName]
    const refused = init.refusedBecauseOf(commandId)
    const after = [...parseToken(init.afterOf({ type, id }, commandId) ?? '')].flatMap(
      ([partition, index]) => {
        const event = eventAt(partition, index)
        return event === undefined ? [] : [eventIdOf(event)]
      },
    )
    const reactedTo = [trigger, refused].filter(cause => cause !== undefined)
    const later = reactedTo.find(cause => (stamps.get(cause) ?? -1) >= (row.stamp ?? 0))
    if (later !== undefined) violated(`${eventIdOf(row)} has no higher stamp than its cause ${later}`, row)
    return [...reactedTo.filter(cause => row.stamp === undefined && !isReported(cause)), ...after]
  }

  function checkOrder(cut: StoredEvent): void {
    if (cut.aggregateId !== list.id) list = { id: cut.aggregateId, fromMs: now() }
    dueInOrder ??= followOrder(init.oracle(), events => events)
    const all = dueInOrder()
    if (all !== due) ordered = new Set()
    due = all
    for (const event of all.slice(ordered.size)) {
      const id = eventIdOf(event)
      ordered.add(id)
      const early = (causes.get(id) ?? []).find(
        cause => !ordered.has(cause) && (committedMs.get(cause) ?? 0) > list.fromMs,
      )
      if (early !== undefined)
        violated(`readers of the global order get ${id} before its cause ${early}`, event)
    }
  }

  return {
    committed(rows) {
      const [first] = rows
      if (first === undefined) return
      for (const parts of init.parts()) collectUnordered(parts)
      if (first.aggregateType === cutsAggregate.type) checkOrder(first)
      if (isSystemType(first.aggregateType)) return
      for (const row of rows) {
        committedMs.set(eventIdOf(row), now())
        stamps.set(eventIdOf(row), row.stamp)
        const found = causesOf(row)
        if (found.length > 0) causes.set(eventIdOf(row), found)
      }
    },
    ends: collectUnordered,
  }
}

/** Extracts the aggregate from an event id such as `counter/a/3`. */
function keyOf(id: string): AggregateKey {
  const [type = '', ...rest] = id.split('/')
  return { type, id: rest.slice(0, -1).join('/') }
}
