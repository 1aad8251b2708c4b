// Prints the events of a cluster from its libp2p topic, and fetches over HTTP those that the topic left out.
// Usage: node listen.js <multiaddr of a member> /glyn/<scope>/<topic> <URL of the HTTP API>
import { on } from 'node:events'
import { gossipsub } from '@libp2p/gossipsub'
import { multiaddr } from '@multiformats/multiaddr'
import { createPeer, loadSchema } from './peer.js'

const [address, topic, url] = process.argv.slice(2)

const schema = await loadSchema('pubsub/topic-message.proto')
const TopicMessage = schema.lookupType('glyn.pubsub.TopicMessage')
const Record = schema.lookupType('glyn.store.Record')
const { COMMAND } = schema.lookupEnum('glyn.store.Kind').values

/** Returns the server-sent events between two position tokens. */
async function fetchRange(from, until) {
  const token = process.env.GLYN_HTTP_TOKEN
  const response = await fetch(`${url}/v1/events?${new URLSearchParams({ from, until })}`, {
    headers: token ? { authorization: `Bearer ${token}` } : {},
    signal: AbortSignal.timeout(60_000),
  })
  const text = await response.text()
  const messages = text.split('\n\n').map(message => {
    const fields = message.matchAll(/(?:^|\n)(event|id|data): ?([^\n]*)/g)
    return Object.fromEntries([...fields].map(([, name, value]) => [name, value]))
  })
  if (!messages.some(({ event }) => event === 'end'))
    throw new Error(`the events from ${from} until ${until} could not be fetched: ${text.slice(-500)}`)
  return messages
}

/** The position at which this program began. */
const start = url && (await fetchRange('now', 'now'))[0].id
/** The last log index that was handled, by partition. */
const handled = new Map()

/** Handles everything up to this index that has not arrived on the topic. */
async function fillGap(partition, index) {
  const last = handled.get(partition)
  if (last >= index) return
  if (url) {
    const from = last === undefined ? start || 'start' : `${partition}:${last}`
    for (const { event, data } of await fetchRange(from, `${partition}:${index}`)) {
      if (event !== undefined || data === undefined) continue
      const { position, aggregate, sequence, type, data: body } = JSON.parse(data)
      print('http', position, `${aggregate.type}/${aggregate.id} ${sequence} ${type} ${JSON.stringify(body)}`)
    }
  } else if (last !== undefined) console.error(`missed ${partition}:${last + 1} to ${partition}:${index}`)
  handled.set(partition, index)
}

function handleEntry(partition, { index, kind, payload }) {
  if (index <= handled.get(partition)) return
  handled.set(partition, index)
  if (kind !== COMMAND) return
  const { aggregateType, aggregateId, firstSequence, events } = Record.decode(payload)
  for (const [offset, { type, data }] of events.entries()) {
    const sequence = Number(firstSequence) + offset
    print('topic', { partition, index }, `${aggregateType}/${aggregateId} ${sequence} ${type} ${data}`)
  }
}

function print(source, { partition, index }, text) {
  console.log(`${partition}:${index} ${text} (${source})`)
}

const peer = await createPeer({ pubsub: gossipsub() })
const { pubsub } = peer.services
const messages = on(pubsub, 'message')
pubsub.subscribe(topic)
await peer.dial(multiaddr(address))
peer.addEventListener('peer:disconnect', () => {
  throw new Error(`the connection to ${address} was lost`)
})

// Messages are handled one at a time, so the events of each partition stay in order.
for await (const [{ detail }] of messages) {
  if (detail.topic !== topic) continue
  const { groups, heads } = TopicMessage.decode(detail.data)
  for (const { partition, entries } of groups) {
    await fillGap(partition, Number(entries[0].index) - 1)
    for (const entry of entries) handleEntry(partition, { ...entry, index: Number(entry.index) })
  }
  for (const { partition, index } of heads) await fillGap(partition, Number(index))
}
