// A cluster that was restored to a restore point agrees with what clients were told by then: a pure function, as the other checks.
import type { Call } from './calls.ts'
import { fateOf, isRemoved, nameEvents } from './check-parcels.ts'
import type { DumpedEvent, ParcelEvent } from './dump.ts'
import { type HistoryLine, isNemesis } from './history.ts'
import type { ParcelCall } from './parcels.ts'
import type { Violation } from './violation.ts'

/** Between the moment at which the partitions were closed, and the time that the restore point is given. */
const stampedMsMax = 5000
/** Restore points have the time of day, and calls that of a monotonic clock. */
const clocksMs = 50

export interface Restored {
  /** As `--at` takes it. */
  readonly madeAt: string
  /** The same in the time of the history. */
  readonly atMs: number
  /** Of the increment before; minus infinity for the first. */
  readonly beforeMs: number
  /** Nobody led some partitions, which are as they were before. */
  readonly isPartial: boolean
  /** The restore has said that what has ended since may lack events. */
  readonly mayLackEnded: boolean
  readonly events: readonly DumpedEvent[]
  readonly parcels: readonly ParcelEvent[]
  /** What a node that was started on it says; null where none was. */
  readonly balances: { readonly [account: string]: readonly number[] } | null
}

export interface Told {
  readonly lines: readonly HistoryLine[]
  readonly calls: readonly Call[]
  readonly parcelCalls: ReadonlyMap<string, readonly ParcelCall[]>
  /** The committed events of the accounts in the end, by partition. */
  readonly truth: ReadonlyMap<number, readonly DumpedEvent[]>
  /** Parcels whose deletion the archive has. */
  readonly deleted: ReadonlySet<string>
}

export function checkRestore(restored: Restored, told: Told): Violation[] {
  const { atMs, beforeMs, isPartial } = restored
  // Whoever makes it may be frozen in between.
  const isFrozen = told.lines.some(
    line => isNemesis(line) && line.op === 'pause' && Math.abs(line.time - atMs) < stampedMsMax,
  )
  const sureMs = isFrozen ? beforeMs : Math.max(beforeMs, atMs - stampedMsMax)
  const times = { dueMs: isPartial ? Number.NEGATIVE_INFINITY : sureMs - clocksMs, lateMs: atMs + clocksMs }
  return [...checkAccounts(restored, told, times), ...checkParcels(restored, told, times)].map(text => ({
    guarantee: 'restore',
    text: `--at ${restored.madeAt} (${Math.round(atMs)} ms): ${text}`,
  }))
}

interface Times {
  /** What was acknowledged before is in it. */
  readonly dueMs: number
  /** What was sent afterwards is not. */
  readonly lateMs: number
}

function checkAccounts(
  { events, balances }: Restored,
  { calls, truth }: Told,
  { dueMs, lateMs }: Times,
): string[] {
  const found: string[] = []
  const nameOf = (event: DumpedEvent | undefined): string =>
    event === undefined
      ? 'nothing'
      : `${event.commandId} as ${event.aggregate} ${event.sequence} (index ${event.index}, ${event.amount}, ${event.balance})`
  for (const [partition, own] of Map.groupBy(events, event => event.partition)) {
    const all = truth.get(partition) ?? []
    const place = own.findIndex((event, at) => nameOf(event) !== nameOf(all[at]))
    if (place !== -1)
      found.push(
        `partition ${partition} has ${nameOf(own[place])} where the cluster has ${nameOf(all[place])}`,
      )
  }
  const last = new Map(events.map(event => [event.aggregate, event]))
  const lacking = calls.find(
    ({ aggregate, endedAt, end }) =>
      end.type === 'ok' && endedAt < dueMs && (end.sequence ?? 0) > (last.get(aggregate)?.sequence ?? 0),
  )
  if (lacking?.end.type === 'ok')
    found.push(
      `${lacking.aggregate} ends at ${last.get(lacking.aggregate)?.sequence ?? 0}, and a client was told of ${lacking.end.sequence} at ${lacking.endedAt} ms`,
    )
  const sent = new Set(calls.flatMap(({ commandId, invokedAt }) => (invokedAt < lateMs ? [commandId] : [])))
  const early = events.find(({ commandId }) => !sent.has(commandId))
  if (early !== undefined) found.push(`it has ${nameOf(early)}, which nobody had sent by then`)
  for (const [account, said] of Object.entries(balances ?? {})) {
    const due = last.get(account)?.balance ?? 0
    if (said.some(balance => balance !== due))
      found.push(`the restored node says ${said.join(' and ')} for ${account}; its events add up to ${due}`)
  }
  return found
}

function checkParcels(
  { parcels, mayLackEnded }: Restored,
  { parcelCalls, deleted }: Told,
  { dueMs, lateMs }: Times,
): string[] {
  const found: string[] = []
  const restored = Map.groupBy(parcels, ({ id }) => id)
  for (const [id, calls] of parcelCalls) {
    const events = restored.get(id) ?? []
    const { accepted, mayGoAt, mayBeDeleted } = fateOf(calls)
    const has = `${id} has ${nameEvents(events)}`
    const [first] = calls
    if (events.length > 0 && (first?.invokedAt ?? 0) > lateMs)
      found.push(`${has}, and nobody had sent that by then`)
    if (deleted.has(id)) {
      if (events.length > (isRemoved(events) ? 1 : 0)) found.push(`${has}, though it was deleted`)
    } else if (isRemoved(events)) {
      if (mayGoAt > lateMs && !mayBeDeleted) found.push(`${has} before its time, ${mayGoAt} ms`)
    } else if (!mayLackEnded || !calls.some(({ op }) => op === 'close')) {
      const lacking = accepted.find(
        ({ commandId, sequence, endedAt }) =>
          endedAt < dueMs && events[sequence - 1]?.commandId !== commandId,
      )
      if (lacking !== undefined)
        found.push(`${has}, and ${lacking.commandId} was acknowledged at ${lacking.endedAt} ms`)
      else if (events.some(({ sequence }, place) => sequence !== place + 1)) found.push(has)
    }
  }
  return found
}
