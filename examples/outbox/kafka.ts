// A handler that copies all events to a Kafka topic.
import { defineHandler } from 'glyn-node'

/** The one call that the recipe needs from a connected Kafka producer. */
export interface Producer {
  send(record: {
    topic: string
    messages: { key: string; value: string; headers: Record<string, string> }[]
  }): Promise<unknown>
}

export const toKafka = (producer: Producer, topic: string) =>
  defineHandler({
    name: 'kafka',
    startFrom: 'beginning',
    async handle(event, { idempotencyUuid }) {
      // Messages with the same key go to one Kafka partition, which keeps the order of an aggregate.
      const key = `${event.aggregate.type}/${event.aggregate.id}`
      const headers = { 'idempotency-key': idempotencyUuid }
      await producer.send({ topic, messages: [{ key, value: JSON.stringify(event), headers }] })
    },
  })
