// Guarantee 4: after a regrouping, a handler or consumer receives exactly the events that it had not finished.
// A crash may lose the record of a finished call, so the calls alone do not say which events those are. A plain restore of the same
// backup does. It must in turn repeat only calls that lost their leader or outlasted the stop.
import type { StoppedWrites } from '../../../src/api/history/write-stop.ts'
import { consumers, handlerNames } from './application.ts'
import type { Run } from './cluster.ts'

/** The leadership in which a handler was called, or `acknowledged` for a consumer. */
type Proof = { readonly partition: number; readonly term: number } | 'acknowledged'

export const readerNames = [...handlerNames, ...Object.keys(consumers)]

export type DeliveryWatch = ReturnType<typeof createDeliveryWatch>

/** A delivery is named by its reader and the id of its event. */
export const deliveryOf = (reader: string, eventId: string): string => `${reader} ${eventId}`

export function createDeliveryWatch({ violated }: Run) {
  const finished = new Set<string>()
  /** These also include the deliveries that a crash makes a reader repeat. */
  const everFinished = new Set<string>()
  /** The finished deliveries of the current cluster that may have been recorded. */
  const proofs = new Map<string, Proof>()
  /** The deliveries that were recorded as finished at a stop. */
  const settled = new Set<string>()
  const keys = new Map<string, string>()

  function checkRepeat(reader: string, eventId: string, key?: string): void {
    const delivery = deliveryOf(reader, eventId)
    if (settled.has(delivery))
      violated(`${reader} receives ${eventId}, which it had finished before a regrouping`)
    if (key === undefined) return
    if ((keys.get(delivery) ?? key) !== key)
      violated(`the idempotency key ${keys.get(delivery)} has become ${key}`)
    keys.set(delivery, key)
  }

  return {
    checkRepeat,
    begin(reader: string, { id, aggregate, sequence }, key?: string): void {
      checkRepeat(reader, id, key)
      const previous = `${aggregate.type}/${aggregate.id}/${sequence - 1}`
      // A waiting retry continues at once, without waiting for the repeats of its aggregate's earlier events.
      const done = reader === 'plain' ? finished : everFinished
      if (sequence > 1 && !done.has(deliveryOf(reader, previous)))
        violated(`${reader} receives ${id}, but has not finished ${previous}`)
    },
    finish(reader: string, eventId: string): void {
      for (const set of [finished, everFinished]) set.add(deliveryOf(reader, eventId))
    },
    prove: (reader: string, eventId: string, proof: Proof) =>
      void proofs.set(deliveryOf(reader, eventId), proof),
    /** Returns the deliveries of these events that no reader has finished. */
    missing: (eventIds: readonly string[]): string[] =>
      readerNames
        .flatMap(reader => eventIds.map(id => deliveryOf(reader, id)))
        .filter(one => !finished.has(one)),
    /** Settles the calls that the stop must have recorded. */
    stopped({ unfinished }: StoppedWrites, termOf: (partition: number) => number): void {
      // A handler repeats a whole entry, but the stop names only the event at which it was.
      const isNamed = (delivery: string): boolean =>
        unfinished.some(({ name, count, events }) =>
          count > events.length
            ? delivery.startsWith(deliveryOf(name, ''))
            : events.some(id => deliveryOf(name, id) === delivery),
        )
      for (const [delivery, proof] of proofs) {
        const keptLeader =
          proof === 'acknowledged' || (proof.term > 0 && proof.term === termOf(proof.partition))
        if (keptLeader && !isNamed(delivery)) settled.add(delivery)
      }
      proofs.clear()
    },
    /** `pending` has what a plain restore delivers of these events. From now on, exactly that must be delivered. */
    expect(eventIds: readonly string[], pending: ReadonlySet<string>): void {
      for (const delivery of readerNames.flatMap(reader => eventIds.map(id => deliveryOf(reader, id))))
        if (pending.has(delivery)) finished.delete(delivery)
        else settled.add(delivery)
      proofs.clear()
    },
  }
}
