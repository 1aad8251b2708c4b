// Dials a WebSocket address, and explains why a proxy or a certificate made that fail.
import { once } from 'node:events'
import type { ComponentLogger, Connection, DialTransportOptions } from '@libp2p/interface'
import type { Multiaddr } from '@multiformats/multiaddr'
import { WebSocket } from 'ws'
import { messageOf } from '../../../core/errors.ts'
import type { Log } from '../../../core/log.ts'
import { RefusedDialError } from '../../dialling/dial-error.ts'
import { parseWebSocketAddress } from '../../listen-address.ts'
import { socketOptions, WebSocketConnection } from './connection.ts'

const warningsMax = 1000

/** The key is the status of the response, or else the code of the error. */
const adviceByCode: readonly (readonly [RegExp, string])[] = [
  [/^426$/, 'The proxy must pass on the headers Upgrade and Connection'],
  [/^404$/, 'Check the path, in the address and in the proxy'],
  [/^40[137]$/, 'The proxy must not ask for credentials, or add an Origin header'],
  [
    /^[234]\d\d$|^HPE_/,
    'This is not the WebSocket listener of a node. Check the scheme, the port and the path',
  ],
  [
    /^EPROTO$|^ERR_SSL_(WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG)$/,
    'The server does not use TLS. Check the port, or use ws://',
  ],
  [/^ERR_TLS_CERT_ALTNAME_INVALID$/, 'The server needs a valid certificate for this name'],
  [
    /^CERT_(HAS_EXPIRED|NOT_YET_VALID)$/,
    "Renew the server's certificate, or correct the clock of this machine",
  ],
  [
    /CERT|^UNABLE_TO_VERIFY_LEAF_SIGNATURE$|^INVALID_CA$/,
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
  let status: number | undefined
  socket.once('unexpected-response', (_, response) => {
    status = response.statusCode
    socket.terminate()
  })
  try {
    await once(socket, 'open', { signal: options.signal })
    return await options.upgrader.upgradeOutbound(connection, options)
  } catch (cause) {
    socket.terminate()
    const reason = status === undefined ? messageOf(cause).trim() : `Unexpected server response: ${status}`
    const code = String(status ?? (cause as NodeJS.ErrnoException | undefined)?.code)
    if (/^50[234]$/.test(code))
      throw new Error(
        `${reason}. Check that the node behind the proxy runs, and listens on a ws:// address`,
        { cause },
      )
    const advice = adviceByCode.find(([pattern]) => pattern.test(code))?.[1]
    if (advice === undefined) throw cause
    // Failed redials are not logged, but this fault lasts until an operator fixes it.
    if (warnings.size < warningsMax && !warnings.has(`${url} ${advice}`)) {
      warnings.add(`${url} ${advice}`)
      log.warn({ url: url.href }, `mesh: cannot connect to ${url}: ${reason}. ${advice}`)
    }
    throw new RefusedDialError(`${reason}. ${advice}`, { cause })
  }
}
