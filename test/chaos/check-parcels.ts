// What is removed: only what somebody has closed or deleted, all of it, everywhere, and for ever. All else of a parcel is as its client was told.
import type { ParcelEvent, ParcelsOfNode } from './dump.ts'
import { keepForMs, type ParcelCall } from './parcels.ts'
import type { Violation } from './violation.ts'

const removedType = 'glyn.Removed'
export const isRemoved = (events: readonly ParcelEvent[] = []): boolean => events.at(-1)?.type === removedType
export const nameEvents = (events: readonly ParcelEvent[] = []): string =>
  events.map(({ sequence, type }) => `${sequence} ${type}`).join(', ') || 'nothing'

/** What became of the calls to one parcel. */
export function fateOf(calls: readonly ParcelCall[]): {
  readonly accepted: readonly (ParcelCall & { readonly sequence: number })[]
  /** From when on it may be removed. */
  readonly mayGoAt: number
  readonly mayBeDeleted: boolean
  /** When somebody was first told that it is gone. */
  readonly goneAt: number
} {
  const first = (times: readonly number[]): number => Math.min(...times)
  const isGone = ({ end }: ParcelCall): boolean =>
    end.type === 'deleted' || end.type === 'gone' || (end.type === 'seen' && end.sequences.includes(0))
  return {
    accepted: calls.flatMap(call =>
      call.end.type === 'accepted' ? { ...call, sequence: call.end.sequence } : [],
    ),
    mayGoAt: first(
      calls.flatMap(({ op, invokedAt }) =>
        op === 'delete' ? invokedAt : op === 'close' ? invokedAt + keepForMs : [],
      ),
    ),
    mayBeDeleted: calls.some(({ op }) => op === 'delete'),
    goneAt: first(calls.filter(isGone).map(({ endedAt }) => endedAt)),
  }
}

/** `nodes`: the members, after all that was due has gone. */
export function checkParcels(calls: readonly ParcelCall[], nodes: readonly ParcelsOfNode[]): Violation[] {
  const [one] = nodes
  if (one === undefined) return []
  const truth = Map.groupBy(one.feed, ({ id }) => id)
  const byId = Map.groupBy(calls, ({ id }) => id)
  return [
    ...[...new Set([...byId.keys(), ...truth.keys()])].flatMap(id =>
      checkParcel(byId.get(id) ?? [], truth.get(id) ?? []).map(
        ([guarantee, text]): Violation => ({ guarantee, text: `${id} ${text}`, aggregate: id }),
      ),
    ),
    ...nodes.flatMap(node => checkNode(node, truth, byId)),
  ]
}

function checkParcel(
  calls: readonly ParcelCall[],
  events: readonly ParcelEvent[],
): (readonly [Violation['guarantee'], string])[] {
  const found: (readonly [Violation['guarantee'], string])[] = []
  const { accepted, mayGoAt, goneAt } = fateOf(calls)
  const has = `has ${nameEvents(events)}`
  if (goneAt < mayGoAt) found.push(['G1', `was gone at ${goneAt} ms, before its time, ${mayGoAt} ms`])
  if (isRemoved(events)) {
    if (!Number.isFinite(mayGoAt)) found.push(['G1', 'is removed, and nobody has closed or deleted it'])
    if (events.length > 1) found.push(['removed', `is removed, and ${has}`])
  } else {
    if (Number.isFinite(goneAt) || events.at(-1)?.type === 'Closed')
      found.push(['removed', `is to be gone, and ${has}`])
    if (events.some(({ sequence }, place) => sequence !== place + 1)) found.push(['G2', has])
    if (new Set(events.map(({ commandId }) => commandId)).size < events.length)
      found.push(['G3', `${has}, of which a command twice`])
    for (const { commandId, sequence } of accepted)
      if (events[sequence - 1]?.commandId !== commandId)
        found.push(['G1', `${has}, and ${commandId} was acknowledged as ${sequence}`])
  }
  for (const [commandId, all] of Map.groupBy(accepted, call => call.commandId))
    if (new Set(all.map(({ sequence }) => sequence)).size > 1)
      found.push([
        'G3',
        `has answered ${commandId} with the sequences ${all.map(({ sequence }) => sequence)}`,
      ])
  for (const { end, invokedAt } of calls) {
    if (end.type !== 'seen' || end.sequences.includes(0)) continue
    const due = Math.max(
      0,
      ...accepted.filter(({ endedAt }) => endedAt < invokedAt).map(({ sequence }) => sequence),
    )
    const seen = `showed the events [${end.sequences}] at ${invokedAt} ms`
    if (invokedAt > goneAt) found.push(['removed', `was gone at ${goneAt} ms, and ${seen}`])
    else if (end.sequences.length < due || end.sequences.some((sequence, place) => sequence !== place + 1))
      found.push(['G2', `${seen}, after ${due} was acknowledged`])
  }
  return found
}

function checkNode(
  { node, feed, disk, rows, rebuiltRows, tally }: ParcelsOfNode,
  truth: ReadonlyMap<string, readonly ParcelEvent[]>,
  calls: ReadonlyMap<string, readonly ParcelCall[]>,
): Violation[] {
  const found: Violation[] = []
  const say = (id: string, text: string): void =>
    void found.push({
      guarantee: 'G4',
      text: `${id} has ${nameEvents(truth.get(id))}; ${text}`,
      aggregate: id,
    })
  for (const [what, events] of [
    ['feed', feed],
    ['disk', disk],
  ] as const) {
    if (events === null) continue
    const own = Map.groupBy(events, ({ id }) => id)
    for (const id of new Set([...own.keys(), ...truth.keys()]))
      if (nameEvents(own.get(id)) !== nameEvents(truth.get(id)))
        say(id, `the ${what} of ${node} has ${nameEvents(own.get(id))}`)
  }
  for (const [what, counts] of [
    ['query', rows],
    ['rebuilt query', rebuiltRows],
  ] as const)
    for (const id of new Set([...Object.keys(counts), ...truth.keys()])) {
      const due = isRemoved(truth.get(id)) ? undefined : truth.get(id)?.length
      if (counts[id] !== due) say(id, `the ${what} parcels of ${node} counts ${counts[id] ?? 'nothing'}`)
    }
  // A member of the first hour holds up every removal until it is through.
  const seen = Map.groupBy(tally ?? [], ({ aggregate }) => aggregate)
  for (const id of tally === null ? [] : calls.keys()) {
    const sequences = (seen.get(id) ?? []).map(({ sequence }) => sequence)
    const last = truth.get(id)?.at(-1)?.sequence ?? 0
    if (sequences.length !== last || sequences.some((sequence, place) => sequence !== place + 1))
      say(id, `the query tally of ${node} saw [${sequences}]`)
  }
  return found
}
