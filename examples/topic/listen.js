// Reads the libp2p topic of a cluster without code of glyn-node: see docs/connect/subscriptions.md.
import { fileURLToPath } from 'node:url'
import { gossipsub } from '@libp2p/gossipsub'
import { identify } from '@libp2p/identify'
import { noise } from '@libp2p/noise'
import { tcp } from '@libp2p/tcp'
import { yamux } from '@libp2p/yamux'
import { multiaddr } from '@multiformats/multiaddr'
import { createLibp2p } from 'libp2p'
import protobuf from 'protobufjs'

const [address, topic] = process.argv.slice(2)

const schema = new protobuf.Root()
schema.resolvePath = (_, path) => fileURLToPath(import.meta.resolve(`glyn-node/proto/${path}`))
await schema.load('pubsub/topic-message.proto')
const TopicMessage = schema.lookupType('glyn.pubsub.TopicMessage')
const Record = schema.lookupType('glyn.store.Record')
const { COMMAND } = schema.lookupEnum('glyn.store.Kind').values

const libp2p = await createLibp2p({
  transports: [tcp()],
  connectionEncrypters: [noise()],
  streamMuxers: [yamux()],
  services: { identify: identify(), pubsub: gossipsub() },
})
const { pubsub } = libp2p.services
pubsub.addEventListener('message', ({ detail }) => {
  if (detail.topic !== topic) return
  for (const { partition, entries } of TopicMessage.decode(detail.data).groups) {
    for (const { index, kind, payload } of entries) {
      if (kind !== COMMAND) continue
      const { aggregateType, aggregateId, firstSequence, events } = Record.decode(payload)
      for (const [place, { type, data }] of events.entries())
        console.log(
          `${partition}:${index} ${aggregateType}/${aggregateId} ${+firstSequence + place} ${type} ${data}`,
        )
    }
  }
})
pubsub.subscribe(topic)
await libp2p.dial(multiaddr(address))
