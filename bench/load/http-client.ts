// The load generator's HTTP/1.1 client. It writes prepared requests to raw sockets, because it shares the machine with
// the servers, and `node:http` costs as much per request as a bare server does.
import { connect, type Socket } from 'node:net'

export interface HttpClient {
  /** Returns the bytes of a request, which can be sent many times. A request with a body is a POST. */
  prepare(path: string, body?: unknown, moreHeaders?: readonly string[]): Buffer
  /** Resolves with the body of a 2xx response, and rejects otherwise. Each request in flight has its own connection. */
  send(request: Buffer): Promise<string>
  /** Prepares and sends a request, and parses the response as JSON. An empty response is null. */
  call(path: string, body?: unknown): Promise<unknown>
  close(): void
}

/** A response that is not a success. */
export class ResponseError extends Error {
  readonly status: number

  constructor(host: string, { status, body }: { readonly status: number; readonly body: string }) {
    super(`${host} responded with ${status}: ${body}`)
    this.status = status
  }
}

interface Connection {
  readonly socket: Socket
  waiting: PromiseWithResolvers<string> | null
}

/** The slowed nodes of the part `scale-out` need the longest. */
const timeoutMs = 300_000
const readBuffer = Buffer.alloc(64 * 1024)

/** Returns null while the response is incomplete. `text` has one character per byte. */
function parseResponse(text: string): { readonly status: number; readonly body: string } | Error | null {
  const headEnd = text.indexOf('\r\n\r\n')
  if (headEnd < 0) return null
  const head = text.slice(0, headEnd)
  const length = /\r\ncontent-length: *(\d+)/i.exec(head)?.[1]
  if (length === undefined) return new Error(`the response has no content-length: ${head}`)
  const body = text.slice(headEnd + 4)
  return body.length < Number(length) ? null : { status: Number(head.slice(9, 12)), body }
}

export function createHttpClient(url: string, headers: Readonly<Record<string, string>> = {}): HttpClient {
  const { host, hostname, port } = new URL(url)
  const headerLines = Object.entries({ host, ...headers }).map(([name, value]) => `${name}: ${value}`)
  const all = new Set<Connection>()
  let idle: Connection[] = []

  function open(): Connection {
    let received = ''
    const fail = (error: Error): void => {
      connection.waiting?.reject(error)
      connection.waiting = null
      idle = idle.filter(other => other !== connection)
      all.delete(connection)
      socket.destroy()
    }
    const onRead = (bytes: number): boolean => {
      received += readBuffer.toString('latin1', 0, bytes)
      const response = parseResponse(received)
      if (response === null) return true
      received = ''
      if (response instanceof Error) fail(response)
      else if (response.status < 200 || response.status > 299) fail(new ResponseError(host, response))
      else if (connection.waiting === null) fail(new Error(`${host} responded without a request`))
      else {
        connection.waiting.resolve(response.body)
        connection.waiting = null
        idle.push(connection)
      }
      return true
    }
    const onread = { buffer: readBuffer, callback: onRead }
    const socket = connect({ host: hostname, port: Number(port), noDelay: true, onread })
    const connection: Connection = { socket, waiting: null }
    socket.on('error', fail)
    socket.on('end', () => fail(new Error(`${host} closed the connection`)))
    socket.on('close', () => fail(new Error(`the connection to ${host} was closed`)))
    socket.setTimeout(timeoutMs, () => fail(new Error(`${host} did not respond within ${timeoutMs} ms`)))
    all.add(connection)
    return connection
  }

  function prepare(path: string, body?: unknown, moreHeaders: readonly string[] = []): Buffer {
    const text = body === undefined ? '' : JSON.stringify(body)
    const lines =
      body === undefined
        ? [`GET ${path} HTTP/1.1`]
        : [
            `POST ${path} HTTP/1.1`,
            'content-type: application/json',
            `content-length: ${Buffer.byteLength(text)}`,
          ]
    return Buffer.from([...lines, ...headerLines, ...moreHeaders, '', text].join('\r\n'))
  }

  function send(request: Buffer): Promise<string> {
    const connection = idle.pop() ?? open()
    const waiting = Promise.withResolvers<string>()
    connection.waiting = waiting
    connection.socket.write(request)
    return waiting.promise
  }

  return {
    prepare,
    send,
    call: async (path, body) =>
      JSON.parse(Buffer.from(await send(prepare(path, body)), 'latin1').toString() || 'null'),
    close() {
      for (const { socket } of all) socket.destroy()
    },
  }
}

/** Returns a function that sends an account's request. Each account's request is prepared only once. */
export function requestPerAccount(
  describe: (id: string) => readonly [client: HttpClient, path: string, body?: unknown],
): (id: string) => Promise<string> {
  const requests = new Map<string, { readonly client: HttpClient; readonly bytes: Buffer }>()
  return id => {
    let request = requests.get(id)
    if (request === undefined) {
      const [client, path, body] = describe(id)
      request = { client, bytes: client.prepare(path, body) }
      requests.set(id, request)
    }
    return request.client.send(request.bytes)
  }
}
