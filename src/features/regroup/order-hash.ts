// A hash of events that depends on their order, and on nothing that a regrouping changes.
import { createHash } from 'node:crypto'
import type { CommandRecord, StoredEvent } from '../../core/events/record.ts'

/** One update for many events is faster than one for each. */
const pendingCharactersMax = 64 * 1024

type HashedEvent = Omit<StoredEvent, 'partition' | 'index' | 'offset'>

export class OrderHash {
  readonly #hash = createHash('sha256')
  #pending = ''

  add({
    aggregateType,
    aggregateId,
    sequence,
    type,
    version,
    commandId,
    timeMs,
    metadata,
    data,
  }: HashedEvent): void {
    this.#pending += `${aggregateType}\0${aggregateId}\0${sequence}\0${type}\0${version}\0${commandId}\0${timeMs}\0${metadata}\0${data}\0`
    if (this.#pending.length < pendingCharactersMax) return
    this.#hash.update(this.#pending)
    this.#pending = ''
  }

  addRecord({ aggregate, firstSequence, commandId, timeMs, metadata, events }: CommandRecord): void {
    const { type: aggregateType, id: aggregateId } = aggregate
    for (const [offset, { type, version, data }] of events.entries())
      this.add({
        aggregateType,
        aggregateId,
        sequence: firstSequence + offset,
        type,
        version,
        commandId,
        timeMs,
        metadata,
        data,
      })
  }

  /** Must be called only once. */
  digest(): string {
    return this.#hash.update(this.#pending).digest('hex')
  }
}
