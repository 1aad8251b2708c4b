// Receives published messages for queries. It drops duplicates and messages that cannot be parsed.

import type { QueryMessage } from '../core/events/query-message.ts'
import { faultOf } from '../core/failures/faults.ts'
import type { Log } from '../core/log.ts'
import type { WireMessage } from './topic-message.ts'

/** The number of ids kept for deduplication. Gossip repeats a message within seconds, if at all. */
const idsMax = 10_000

export interface MessageInbox {
  /** Accepts messages from a member or from this node. */
  receive(publisher: string, messages: readonly WireMessage[]): void
  /** Calls the listener for each message, in arrival order. Returns an unsubscribe function. */
  onMessage(listener: (message: QueryMessage) => void): () => void
}

export function createMessageInbox({ log }: { readonly log: Log }): MessageInbox {
  /** The recent ids, in arrival order. */
  const seen = new Set<string>()
  const listeners = new Set<(message: QueryMessage) => void>()

  function isNew(id: string): boolean {
    if (seen.has(id)) return false
    seen.add(id)
    const [oldest] = seen
    if (seen.size > idsMax && oldest !== undefined) seen.delete(oldest)
    return true
  }

  return {
    receive(publisher, messages) {
      for (const wire of messages) {
        if (!isNew(`${publisher}/${wire.id}`)) continue
        let message: QueryMessage
        try {
          message = toQueryMessage(publisher, wire)
        } catch (error) {
          log.warn(
            { peer: publisher, id: wire.id, error: String(error), fault: faultOf(error) },
            'pubsub: a message of a member cannot be read',
          )
          continue
        }
        for (const listener of [...listeners]) listener(message)
      }
    },
    onMessage(listener) {
      listeners.add(listener)
      return () => listeners.delete(listener)
    },
  }
}

const toQueryMessage = (publisher: string, wire: WireMessage): QueryMessage => ({
  id: wire.id,
  type: wire.type,
  data: JSON.parse(wire.data) as unknown,
  aggregate: wire.aggregate,
  time: new Date(wire.timeMs).toISOString(),
  publisher,
})
