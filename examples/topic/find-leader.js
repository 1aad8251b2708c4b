// Finds the leader of an aggregate in the registry of a cluster.
// Usage: node find-leader.js <multiaddr of a member> <scope> <aggregate type> <aggregate id>
import { setTimeout } from 'node:timers/promises'
import { kadDHT, passthroughMapper } from '@libp2p/kad-dht'
import { peerIdFromString } from '@libp2p/peer-id'
import { ping } from '@libp2p/ping'
import { multiaddr } from '@multiformats/multiaddr'
import { createPeer, loadSchema } from './peer.js'

const [address, scope, type, id] = process.argv.slice(2)

const schema = await loadSchema('registry/placement-record.proto')
const SignedPlacement = schema.lookupType('glyn.registry.SignedPlacement')
const Placement = schema.lookupType('glyn.registry.Placement')

const keyOf = partition => Buffer.from(`/glyn/${scope}/${partition}`)
const decode = value => Placement.decode(SignedPlacement.decode(value).content)

async function validate(key, value) {
  const { content, signature } = SignedPlacement.decode(value)
  const { partition, leader } = Placement.decode(content)
  if (!keyOf(partition).equals(key)) throw new Error('the record belongs to another key')
  if (!(await peerIdFromString(leader).publicKey.verify(content, signature)))
    throw new Error(`the record is not signed by ${leader}`)
}

/** Returns the index of the newest record. */
function select(_key, values) {
  const records = values.map(decode)
  return records.indexOf(records.toSorted((a, b) => b.term - a.term || b.issuedAtMs - a.issuedAtMs)[0])
}

/** FNV-1a, followed by `fmix32` of MurmurHash3. */
function hash(text) {
  let value = 0x811c9dc5
  for (const byte of Buffer.from(text)) value = Math.imul(value ^ byte, 0x01000193)
  value = Math.imul(value ^ (value >>> 16), 0x85ebca6b)
  value = Math.imul(value ^ (value >>> 13), 0xc2b2ae35)
  return (value ^ (value >>> 16)) >>> 0
}

const peer = await createPeer({
  ping: ping(),
  dht: kadDHT({
    protocol: `/glyn/${scope}/kad/1.0.0`,
    clientMode: true,
    // The default drops private addresses.
    peerInfoMapper: passthroughMapper,
    validators: { glyn: validate },
    selectors: { glyn: select },
  }),
})

/** Repeats an empty search, because a leader writes its record about a second after its election. */
async function recordOf(partition) {
  const signal = AbortSignal.timeout(30_000)
  try {
    for (; ; await setTimeout(500, undefined, { signal }))
      for await (const event of peer.services.dht.get(keyOf(partition), { signal }))
        if (event.name === 'VALUE') return decode(event.value)
  } catch (cause) {
    throw new Error(`found no record of partition ${partition} in the scope ${scope}`, { cause })
  }
}

await peer.dial(multiaddr(address))
// Every cluster has partition 1, and every record tells how aggregates map to partitions.
const { partitions, groupedTypes, groupNames } = await recordOf(1)
if (partitions === 0) throw new Error('the leader of partition 1 runs a release before 0.8.0')
const group = groupedTypes.includes(type) ? id.split('/')[0] : new Map(Object.entries(groupNames)).get(type)
const name = group === undefined ? `${type}\0${id}` : `\0${group}`
const { partition, term, leader, addresses } = await recordOf(1 + (hash(name) % partitions))
console.log(`${type}/${id} is in partition ${partition}, led by ${leader} in term ${term}`)
console.log(addresses.join('\n'))
await peer.stop()
