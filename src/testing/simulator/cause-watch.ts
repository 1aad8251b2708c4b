// Whoever reads all events in one order sees no effect before its cause: nothing that a handler or a process did before the event that it was told
// of, no apology before what made it necessary, and no command before the one that it was sent after. Unless a node has said so meanwhile.
import type { AggregateKey, Metadata } from '../../core/command.ts'
import { cutsAggregate } from '../../core/event-order.ts'
import { eventIdOf, type StoredEvent } from '../../core/record.ts'
import { causationName, isSystemType } from '../../core/system-types.ts'
import { parseToken } from '../../core/token.ts'
import type { NodeParts } from '../../node/node-parts.ts'
import type { Canon } from './canon.ts'
import { followOrder } from './order-watch.ts'
import type { About } from './story.ts'

export interface CauseWatch {
  /** The rows of one command were committed. */
  committed(rows: readonly StoredEvent[]): void
  /** This node ends, and says nothing any more. */
  ends(parts: NodeParts): void
}

export function createCauseWatch(init: {
  readonly canon: () => Canon
  readonly now: () => number
  /** Of the nodes that run. */
  readonly parts: () => readonly NodeParts[]
  /** What the refusal was based on that led to this command of a process. */
  readonly refusedBecauseOf: (commandId: string) => string | undefined
  /** The token that a client has sent with this command. */
  readonly afterOf: (aggregate: AggregateKey, commandId: string) => string | undefined
  readonly violated: (text: string, about: About) => void
}): CauseWatch {
  const { now, violated } = init
  const committedMs = new Map<string, number>()
  /** By event: those that have to come before it. */
  const causes = new Map<string, readonly string[]>()
  /** When a node has said last that effects may come before causes in this partition. */
  const namedMs = new Map<number, number>()
  let dueInOrder: (() => readonly StoredEvent[]) | undefined
  let due: readonly StoredEvent[] = []
  let placed = new Set<string>()
  /** Before the first cut of a list nothing has an order that could be wrong. */
  let list = { id: '', fromMs: 0 }

  function hear(parts: NodeParts): void {
    for (const partition of parts.order?.unordered()?.partitions ?? []) namedMs.set(partition, now())
  }

  /** The last event of a partition through this index. */
  const eventAt = (partition: number, index: number): StoredEvent | undefined =>
    init
      .canon()
      .events(partition)
      .findLast(event => event.index <= index)

  function causesOf(row: StoredEvent): readonly string[] {
    const { aggregateType: type, aggregateId: id, commandId } = row
    const isNamed = (cause: string): boolean => {
      const partition = init.canon().aggregate(keyOf(cause))?.partition ?? 0
      return (namedMs.get(partition) ?? -1) >= (committedMs.get(cause) ?? 0)
    }
    const told = (JSON.parse(row.metadata) as Metadata)[causationName]
    const refused = init.refusedBecauseOf(commandId)
    const after = [...parseToken(init.afterOf({ type, id }, commandId) ?? '')].flatMap(
      ([partition, index]) => {
        const event = eventAt(partition, index)
        return event === undefined ? [] : [eventIdOf(event)]
      },
    )
    return [
      ...[told, refused].flatMap(cause => (cause === undefined || isNamed(cause) ? [] : [cause])),
      ...after,
    ]
  }

  function lookAtOrder(cut: StoredEvent): void {
    if (cut.aggregateId !== list.id) list = { id: cut.aggregateId, fromMs: now() }
    dueInOrder ??= followOrder(init.canon(), events => events)
    const all = dueInOrder()
    if (all !== due) placed = new Set()
    due = all
    for (const event of all.slice(placed.size)) {
      const id = eventIdOf(event)
      placed.add(id)
      const early = (causes.get(id) ?? []).find(
        cause => !placed.has(cause) && (committedMs.get(cause) ?? 0) > list.fromMs,
      )
      if (early !== undefined)
        violated(`readers of all events in one order get ${id} before ${early}, which it follows from`, event)
    }
  }

  return {
    committed(rows) {
      const [first] = rows
      if (first === undefined) return
      for (const parts of init.parts()) hear(parts)
      if (first.aggregateType === cutsAggregate.type) lookAtOrder(first)
      if (isSystemType(first.aggregateType)) return
      for (const row of rows) {
        committedMs.set(eventIdOf(row), now())
        const found = causesOf(row)
        if (found.length > 0) causes.set(eventIdOf(row), found)
      }
    },
    ends: hear,
  }
}

/** Of an event id, `counter/a/3`. */
function keyOf(id: string): AggregateKey {
  const [type = '', ...rest] = id.split('/')
  return { type, id: rest.slice(0, -1).join('/') }
}
