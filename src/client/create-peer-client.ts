// Creates a mesh client. The mesh code is loaded on first use, as it is for nodes.
import { warnOfUnknownFields } from '../api/input/warn-unknown-fields.ts'
import { type FieldNames, findUnknownFields } from '../core/code/unknown-fields.ts'
import type { PeerClient, PeerClientOptions } from './peer-client.ts'
import { watchClient } from './watch-client.ts'

const optionFields: FieldNames<PeerClientOptions> = { peer: true, scope: true, secret: true, log: true }

/** Throws PEER_UNREACHABLE if no member of this scope responds. */
export async function createPeerClient(options: PeerClientOptions): Promise<PeerClient> {
  const { log } = options
  warnOfUnknownFields('createPeerClient()', findUnknownFields(options, optionFields), log)
  const { startPeerClient } = await import('./start-peer-client.ts')
  return watchClient(await startPeerClient(options), { log, isTyped: false })
}
