// Clients that misbehave towards a listener on loopback, each in one way.
import { once } from 'node:events'
import { type ClientHttp2Session, connect as connectHttp2 } from 'node:http2'
import { connect, type Socket } from 'node:net'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { connect as connectTls, createSecureContext } from 'node:tls'

const kib = 1024
// These settings make handshakes cheap.
const secureContext = createSecureContext({ ecdhCurve: 'X25519' })
const ignore = (): void => {}

export interface Target {
  readonly url: string
  /** Paths that need no credentials: a short response, a long one, and one that takes a body. */
  readonly paths: { readonly short: string; readonly long: string; readonly upload: string }
}

export interface Behaviour<Connection> {
  /** What one connection asks the node to hold, in the node's own estimate. */
  readonly bytes: number
  act(connection: Connection, paths: Target['paths']): unknown
}

const get = (path: string): string => `GET ${path} HTTP/1.1\r\nhost: localhost\r\n\r\n`
const unfinishedHead = Buffer.from(`GET / HTTP/1.1\r\nhost: localhost\r\nx: ${'x'.repeat(120 * kib)}`)
const unfinishedBody = Buffer.alloc(900 * kib)

export const overHttp1: Record<string, Behaviour<Socket>> = {
  'stop reading': { bytes: 250 * 20 * kib, act: (socket, { long }) => socket.write(get(long).repeat(250)) },
  'send headers slowly': { bytes: 6 * 120 * kib, act: socket => socket.write(unfinishedHead) },
  'send a body slowly': {
    bytes: 6 * 900 * kib,
    act(socket, { upload }) {
      socket.write(`POST ${upload} HTTP/1.1\r\nhost: localhost\r\ncontent-length: 1000000\r\n\r\n`)
      socket.write(unfinishedBody)
    },
  },
  pipeline: { bytes: 2000 * 20 * kib, act: (socket, { short }) => socket.write(get(short).repeat(2000)) },
  reset: {
    bytes: 250 * 20 * kib,
    act: (socket, { long }) => socket.write(get(long).repeat(250), () => socket.destroy()),
  },
}

const request = (session: ClientHttp2Session, path: string, method = 'GET') =>
  session.request({ ':path': path, ':method': method }).on('error', ignore)

export const overHttp2: Record<string, Behaviour<ClientHttp2Session>> = {
  'stop reading': {
    bytes: 128 * 140 * kib,
    act: (session, { long }) => Array.from({ length: 128 }, () => request(session, long)),
  },
  'stop reading files': {
    // A file counts for a 256th of the share.
    bytes: 100 * 384 * kib,
    act: session => Array.from({ length: 100 }, () => request(session, '/film.mp4')),
  },
  'send a body slowly': {
    bytes: 8 * 6 * 900 * kib,
    act: (session, { upload }) =>
      Array.from({ length: 8 }, () => request(session, upload, 'POST').write(unfinishedBody)),
  },
  reset: {
    bytes: 900 * 20 * kib,
    act(session, { long }) {
      for (let count = 0; count < 900; count++) request(session, long).close(8)
    },
  },
}

function frame(type: number, flags: number, stream: number, payload: Buffer): Buffer {
  const head = Buffer.from([0, 0, 0, type, flags, 0, 0, 0, 0])
  head.writeUIntBE(payload.length, 0, 3)
  head.writeUInt32BE(stream, 5)
  return Buffer.concat([head, payload])
}

/** Node's client always reads its socket, so this one writes the frames itself. It opens its windows wide. */
export const deafHttp2: Behaviour<Socket> = {
  bytes: 128 * 140 * kib,
  act(socket, { long }) {
    const headers = Buffer.from(
      `\x82\x87\x04${String.fromCharCode(long.length)}${long}\x01\x09localhost`,
      'latin1',
    )
    socket.write('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')
    socket.write(frame(4, 0, 0, Buffer.from('000440000000', 'hex')))
    socket.write(frame(8, 0, 0, Buffer.from('40000000', 'hex')))
    socket.write(
      Buffer.concat(Array.from({ length: 128 }, (_, index) => frame(1, 5, 2 * index + 1, headers))),
    )
  },
}

export function createFlood({ url, paths }: Target) {
  const { protocol, hostname: host, port } = new URL(url)
  const open = new Set<Socket | ClientHttp2Session>()
  const keep = <Connection extends Socket>(socket: Connection): Connection => {
    open.add(socket)
    return socket.on('error', ignore).on('close', () => open.delete(socket))
  }
  const tcp = (): Socket => keep(connect(Number(port), host))
  const tls = (socket: Socket, name: string) =>
    keep(connectTls({ socket, secureContext, rejectUnauthorized: false, ALPNProtocols: [name] }))

  /** They resolve when a connection has misbehaved, or the node has closed it. */
  const pending: Promise<unknown>[] = []
  function when(connection: Socket | ClientHttp2Session, event: string, act: () => unknown): void {
    const { promise, resolve } = Promise.withResolvers()
    connection.once(event, () => resolve(void act())).once('close', resolve)
    pending.push(promise)
  }

  /** Opens the connections in waves that fit into the listener's backlog. The node need not accept them. */
  async function each(count: number, use: (socket: Socket) => unknown): Promise<void> {
    for (let opened = 0; opened < count; opened += 100) {
      const wave = Array.from({ length: Math.min(100, count - opened) }, tcp)
      await Promise.allSettled(wave.map(socket => once(socket, 'connect').then(() => use(socket))))
      await nextTurn()
    }
    await Promise.all(pending)
  }

  return {
    /** With TLS, these connections never begin their handshakes. They read, so that they notice being closed. */
    idle: (count: number) => each(count, socket => socket.resume()),
    raw: (count: number, { act }: Behaviour<Socket>, name = 'http/1.1') =>
      each(count, socket => {
        if (protocol === 'http:') return void act(socket, paths)
        const secure = tls(socket, name)
        when(secure, 'secureConnect', () => act(secure, paths))
      }),
    http2: (count: number, { act }: Behaviour<ClientHttp2Session>) =>
      each(count, socket => {
        const secure = tls(socket, 'h2')
        const options = { settings: { initialWindowSize: 1024 }, maxSessionMemory: 1000 }
        const session = connectHttp2(url, { ...options, createConnection: () => secure }).on('error', ignore)
        open.add(session)
        when(session, 'remoteSettings', () => act(session, paths))
      }),
    close(): void {
      for (const connection of open) connection.destroy()
    },
  }
}
