// Types of a client that joins the mesh without being a node.
import type { NodeApi } from '../api/node-api.ts'
import type { Log } from '../core/log.ts'
import type { PeerCalls } from './peer-calls.ts'

/** Connection options of a mesh client. */
export interface PeerClientOptions {
  /**
   * The address of any member: `node-1:4001`, or a multiaddr with or without `/p2p/<peer id>`. With a list, the first
   * to respond is used.
   */
  readonly peer: string | readonly string[]
  readonly scope: string
  /** The bytes of the swarm key file, when the mesh has one. */
  readonly secret?: Uint8Array
  readonly log: Log
}

/** The calls of a mesh client, by name. `connect` adds typed definitions. */
export interface PeerClient
  extends PeerCalls,
    Pick<NodeApi, 'execute' | 'loadAggregate' | 'loadEvents' | 'watch'> {
  /** Disconnects. */
  close(): Promise<void>
}
