// Publishes messages to the queries of all nodes. A message is not stored.

import type { NodeApi } from '../../api/node-api.ts'
import type { Clock } from '../../core/clock.ts'
import { checkMessage } from '../../core/events/query-message.ts'
import type { MessageInbox } from '../../pubsub/message-inbox.ts'
import type { Publisher } from '../../pubsub/publisher.ts'

export interface MessagesNeeds {
  readonly self: string
  readonly publisher: Pick<Publisher, 'publish'>
  readonly inbox: Pick<MessageInbox, 'receive'>
  readonly clock: Clock
  readonly createCommandId: () => string
}

export function startMessages(needs: MessagesNeeds): Pick<NodeApi, 'publish'> {
  const { self, publisher, inbox, clock, createCommandId } = needs
  return {
    async publish(input) {
      const message = { id: createCommandId(), ...checkMessage(input), timeMs: Math.floor(clock.wallTime()) }
      const peers = await publisher.publish(message)
      // Gossipsub does not deliver a message to its sender.
      inbox.receive(self, [message])
      return { id: message.id, peers }
    },
  }
}
