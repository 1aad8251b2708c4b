// Lists, retries and drops parked events in the partitions that this node leads. The names and bodies of the requests
// are protocol.

import type { ReadOptions } from '../../api/node-api.ts'
import type { ParkedEvent, ParkedEventSelection } from '../../api/readers/consumers-api.ts'
import type { ParkedAction, ParkedOwner } from '../../readers/dead-letters/parked-events.ts'

/** Names the reader whose parked events are meant. */
export interface ReaderName {
  readonly name: string
  /** Omitted for consumers. */
  readonly kind?: 'handler' | 'process'
}

interface HandleParkedRequest extends ReaderName {
  readonly action: ParkedAction
  readonly selection: ParkedEventSelection
}

interface ParkedAnswer {
  readonly partitions: readonly number[]
  readonly events: readonly ParkedEvent[]
}

interface HandledAnswer {
  readonly partitions: readonly number[]
  readonly handled: number
}

/** Each answer names the partitions that it covers. */
export interface ParkedRequests {
  parked(body: ReaderName): Promise<ParkedAnswer>
  handleParked(body: HandleParkedRequest): Promise<HandledAnswer>
}

/** Sends a request to the leaders until every partition is covered. */
export interface ParkedLeaders {
  askAll(type: 'parked', body: ReaderName, options: ReadOptions): Promise<readonly ParkedAnswer[]>
  askAll(
    type: 'handleParked',
    body: HandleParkedRequest,
    options: ReadOptions,
  ): Promise<readonly HandledAnswer[]>
}

/** `ownersOf` returns the reader's list of parked events in each partition that this node leads. */
export function createParkedRequests(
  ownersOf: (reader: ReaderName) => Promise<ReadonlyMap<number, ParkedOwner>>,
): ParkedRequests {
  return {
    async parked(reader) {
      const owners = await ownersOf(reader)
      const events = await Promise.all([...owners.values()].map(owner => owner.parked()))
      return { partitions: [...owners.keys()], events: events.flat() }
    },
    async handleParked({ action, selection, ...reader }) {
      const isChosen = ({ event, aggregate }: ParkedEvent): boolean =>
        'all' in selection || selection.of === event || selection.of === aggregate.id
      const owners = await ownersOf(reader)
      const counts = await Promise.all(
        [...owners.values()].map(one =>
          one.handleParked(action, isChosen, 'all' in selection ? undefined : selection.of),
        ),
      )
      return { partitions: [...owners.keys()], handled: counts.reduce((sum, count) => sum + count, 0) }
    },
  }
}
