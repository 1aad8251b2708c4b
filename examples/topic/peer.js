// A libp2p peer and the schemas, for programs without code of glyn-node: see docs/connect/registry-and-topic.md.
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { identify } from '@libp2p/identify'
import { noise } from '@libp2p/noise'
import { preSharedKey } from '@libp2p/pnet'
import { tcp } from '@libp2p/tcp'
import { yamux } from '@libp2p/yamux'
import { createLibp2p } from 'libp2p'
import protobuf from 'protobufjs'

export function createPeer(services) {
  const secretFile = process.env.GLYN_SECRET_FILE
  return createLibp2p({
    transports: [tcp()],
    connectionProtector: secretFile ? preSharedKey({ psk: readFileSync(secretFile) }) : undefined,
    connectionEncrypters: [noise()],
    streamMuxers: [yamux()],
    services: { identify: identify(), ...services },
  })
}

export function loadSchema(file) {
  const schema = new protobuf.Root()
  schema.resolvePath = (_, path) => fileURLToPath(import.meta.resolve(`glyn-node/proto/${path}`))
  return schema.load(file)
}
