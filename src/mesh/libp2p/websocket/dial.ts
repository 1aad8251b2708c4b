// Dials a WebSocket address, and explains why a proxy or a certificate made that fail.
import { once } from 'node:events'
import type { ComponentLogger, Connection, DialTransportOptions } from '@libp2p/interface'
import type { Multiaddr } from '@multiformats/multiaddr'
import { WebSocket } from 'ws'
import { messageOf } from '../../../core/errors.ts'
import type { Log } from '../../../core/log.ts'
import { parseWebSocketAddress } from '../../listen-address.ts'
import { socketOptions, WebSocketConnection } from './connection.ts'

const warningsMax = 1000

const adviceByError: readonly (readonly [RegExp, string])[] = [
  [/response: 426/, 'The proxy must pass on the headers Upgrade and Connection'],
  [/response: 404/, 'Check the path, in the address and in the proxy'],
  [/response: 40[137]/, 'The proxy must not ask for credentials, or add an Origin header'],
  [
    /response: [234]|Parse Error/,
    'This is not the WebSocket listener of a node. Check the scheme, the port and the path',
  ],
  [
    /wrong version number|packet length too long/,
    'The server does not use TLS. Check the port, or use ws://',
  ],
  [/altnames|has expired|not yet valid/, 'The server needs a valid certificate for this name'],
  [
    /certificate/,
    'If a private CA has signed the certificate, set NODE_EXTRA_CA_CERTS to the PEM file of that CA',
  ],
]

export async function dial(
  address: Multiaddr,
  options: DialTransportOptions,
  {
    logger,
    log,
    warnings,
  }: { readonly logger: ComponentLogger; readonly log: Log; readonly warnings: Set<string> },
): Promise<Connection> {
  const { url, family, serverName } = parseWebSocketAddress(address.toString())
  const socket = new WebSocket(url, {
    ...socketOptions,
    family,
    rejectUnauthorized: true,
    ...(serverName === undefined ? {} : { servername: serverName, headers: { host: serverName } }),
  })
  // The listeners must be there before the first message, which may arrive with the handshake's response.
  const connection = new WebSocketConnection(socket, {
    remoteAddr: address,
    direction: 'outbound',
    log: logger.forComponent('glyn:websocket'),
  })
  try {
    await once(socket, 'open', { signal: options.signal })
    return await options.upgrader.upgradeOutbound(connection, options)
  } catch (cause) {
    socket.terminate()
    const reason = messageOf(cause).trim()
    if (/response: 50[234]/.test(reason))
      throw new Error(
        `${reason}. Check that the node behind the proxy runs, and listens on a ws:// address`,
        { cause },
      )
    const advice = adviceByError.find(([pattern]) => pattern.test(reason))?.[1]
    if (advice === undefined) throw cause
    // Failed redials are not logged, but this fault lasts until an operator fixes it.
    if (warnings.size < warningsMax && !warnings.has(`${url} ${advice}`)) {
      warnings.add(`${url} ${advice}`)
      log.warn({ url: url.href }, `mesh: cannot connect to ${url}: ${reason}. ${advice}`)
    }
    throw new Error(`${reason}. ${advice}`, { cause })
  }
}
