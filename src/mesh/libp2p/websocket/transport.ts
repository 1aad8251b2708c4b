// The WebSocket transport. It loads the rest of this folder, and `ws`, at the first address that it dials or listens on.
//
// It speaks the protocol of `@libp2p/websockets`. That package accepts no path, cannot check the Origin header, never
// pauses reading, and does not report why a handshake failed.
import {
  type ComponentLogger,
  type Listener,
  type ListenerEvents,
  type Transport,
  TypedEventEmitter,
  transportSymbol,
} from '@libp2p/interface'
import type { Multiaddr } from '@multiformats/multiaddr'
import type { Log } from '../../../core/log.ts'
import { isWebSocketAddress } from '../../listen-address.ts'
import type { Handshakes } from '../handshakes.ts'
import type { ProvideCertificate, WebSocketServer } from './listen.ts'

export interface WebSocketsInit {
  readonly log: Log
  readonly hasSecret: boolean
  readonly provideCertificate: ProvideCertificate | undefined
}

export function webSockets(
  init: WebSocketsInit,
  handshakes: Handshakes,
): (components: { readonly logger: ComponentLogger }) => Transport {
  const filter = (addresses: Multiaddr[]): Multiaddr[] =>
    addresses.filter(address => isWebSocketAddress(address.toString()))
  const warnings = new Set<string>()
  return ({ logger }) => ({
    [transportSymbol]: true,
    [Symbol.toStringTag]: 'glyn-node/websockets',
    dialFilter: filter,
    listenFilter: filter,
    async dial(address, options) {
      if (!init.hasSecret) throw new Error('a WebSocket address needs the cluster secret (--secret-file)')
      const { dial } = await import('./dial.ts')
      return await dial(address, options, { logger, log: init.log, warnings })
    },
    createListener({ upgrader }) {
      let server: WebSocketServer | undefined
      const listener: Listener = Object.assign(new TypedEventEmitter<ListenerEvents>(), {
        async listen(address: Multiaddr) {
          const { listen } = await import('./listen.ts')
          server = await listen(address, { ...init, handshakes, upgrader, logger })
          listener.safeDispatchEvent('listening')
        },
        getAddrs: () => server?.addresses() ?? [],
        updateAnnounceAddrs: () => {},
        async close() {
          await server?.close()
          listener.safeDispatchEvent('close')
        },
      })
      return listener
    },
  })
}
