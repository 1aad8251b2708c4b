// Names the instances, tenants and aggregates whose events wait in a cursor, and says whether they block others.
import { aggregateNameOfRow } from '../../../core/aggregate/aggregate-name.ts'
import { eventIdOf, type StoredEvent } from '../../../core/events/record.ts'
import type { ReadWindow } from '../cursor/read-window.ts'
import type { Lane } from '../lane/lane.ts'
import { type WaitReason, waitReasons } from '../lane/waits.ts'

/** The unfinished events of one instance, tenant or aggregate. */
export interface Backlog {
  readonly kind: 'instance' | 'tenant' | 'aggregate'
  /** The id of the instance, the start of the tenant's ids, or the aggregate's type and id. */
  readonly id: string
  /** The id of its first unfinished event. */
  readonly event: string
  /** The number of its unfinished events that have been read, including the first. @count */
  readonly events: number
  /** What the first event waits for. It is one of the reasons in `waits`. */
  readonly waitsFor: string
  /** The last error of the first event, or the description of the parked event that it waits for. */
  readonly message?: string
  /**
   * Set if others wait too. `partition`: the reaction can take no further events of the partition. `slots`: the calls of
   * this tenant occupy all slots.
   */
  readonly blocks?: 'partition' | 'slots'
}

const listedMax = 5
/** A lane that waits for the order may wait for another backlog of the same instance, which explains more. */
const rankOf = ({ waitsFor }: Backlog): number => waitReasons.indexOf(waitsFor as WaitReason)

export const isStuck = ({ waitsFor }: Backlog): boolean =>
  waitsFor === 'backoff' || waitsFor === 'parked-event'

/** Adds up the backlogs of several partitions, and keeps those that an operator should know first. */
export function sumBacklogs(all: readonly Backlog[]): readonly Backlog[] {
  const byOwner = Map.groupBy(all, ({ kind, id }) => `${kind} ${id}`)
  const sums = [...byOwner.values()].map(parts => {
    const [first] = parts.toSorted((a, b) => rankOf(a) - rankOf(b)) as [Backlog]
    const blocks = parts.find(one => one.blocks !== undefined)?.blocks
    return { ...first, events: parts.reduce((sum, one) => sum + one.events, 0), ...(blocks && { blocks }) }
  })
  const weightOf = (one: Backlog): number => (one.blocks === undefined ? 0 : 2) + Number(isStuck(one))
  return sums.sort((a, b) => weightOf(b) - weightOf(a) || b.events - a.events).slice(0, listedMax)
}

export interface BacklogSources {
  readonly window: ReadWindow
  readonly lanes: readonly Lane[]
  /** What owns a row that has an owner. */
  readonly kind: 'instance' | 'tenant'
  /** True if the window has no room for committed events. */
  readonly isFull: boolean
  /** The tenant whose calls occupy all slots while others wait. */
  readonly slotHolder?: string | undefined
  readonly waitOf: (lane: Lane) => WaitReason | undefined
}

/** Lists the owners that have a tail, the lanes that fail, and whatever keeps a full window from advancing. */
export function listBacklogs(sources: BacklogSources): readonly Backlog[] {
  const { window, lanes, isFull, slotHolder } = sources
  const oldest = isFull ? window.oldest : undefined
  const leading = new Set([oldest, ...window.firstRowsOf(slotHolder)])
  const backlogs = new Map<string, Backlog>()
  for (const lane of lanes) {
    const [row] = lane.rows
    const message = lane.attempts.failure?.message ?? lane.attempts.waitMessage
    if (row === undefined || !window.has(row) || (!leading.has(row) && message === undefined)) continue
    const owner = window.ownerOf(row)
    const isHolder = owner !== undefined && owner === slotHolder
    // The unnamed lane is shared by all events.
    const blocks = row === oldest || lane.name === '' ? 'partition' : isHolder ? 'slots' : undefined
    const backlog: Backlog = {
      ...identify(sources, lane, row),
      event: eventIdOf(row),
      waitsFor: sources.waitOf(lane) ?? (message === undefined ? 'call' : 'backoff'),
      ...(message !== undefined && { message }),
      ...(blocks && { blocks }),
    }
    // A tenant has many lanes, and its first event describes it.
    const name = `${backlog.kind} ${backlog.id}`
    if (leading.has(row) || !backlogs.has(name)) backlogs.set(name, backlog)
  }
  return sumBacklogs([...backlogs.values()])
}

function identify(
  { window, kind }: BacklogSources,
  lane: Lane,
  row: StoredEvent,
): Pick<Backlog, 'kind' | 'id' | 'events'> {
  const owner = window.ownerOf(row)
  if (owner !== undefined) return { kind, id: owner, events: window.countOf(owner) }
  return { kind: 'aggregate', id: aggregateNameOfRow(row), events: lane.rows.length }
}
