// What a mesh does after `stop`. It refuses whatever would use the network. The other methods describe a mesh without
// peers, and `send` returns false as for any peer that is not connected.
import { refuseAfterClose } from '../time/refuse-after-close.ts'
import type { Mesh } from './mesh.ts'

type NetworkCalls = Pick<
  Mesh,
  'connect' | 'resolve' | 'reach' | 'publish' | 'putRecord' | 'getRecord' | 'stop'
>

/** Returns a mesh whose network calls reject with SHUTTING_DOWN once `stop` has been called. */
export const stoppableMesh = <Adapter extends Mesh>(mesh: Adapter): Adapter => ({
  ...mesh,
  ...refuseAfterClose<NetworkCalls>(mesh, `mesh ${mesh.peerId}`, {
    connect: 'rejects',
    resolve: 'rejects',
    reach: 'rejects',
    publish: 'rejects',
    putRecord: 'rejects',
    getRecord: 'rejects',
    stop: 'closes',
  }),
})
