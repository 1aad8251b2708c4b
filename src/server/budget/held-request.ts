// Charges a request to its listener's share until its last byte has left: its headers, its body and its unsent response.
import { AsyncResource } from 'node:async_hooks'
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { ServerHttp2Stream } from 'node:http2'
import type { Readable } from 'node:stream'
import type { RouteTransfer } from '../../api/http/routes-api.ts'
import type { Cancel } from '../../core/clock.ts'
import type { StreamKind, UnsentAccount } from '../../core/meters/unsent-bytes.ts'
import type { Holder, Place } from './fair-pool.ts'
import { copies, type HeldConnection, requestBytes } from './held-connection.ts'
import { increase, kib, mib, type Payer } from './listener-share.ts'

/**
 * Further requests on a connection can all arrive, or end, in one turn of the event loop. They cost enough that even a
 * large share holds no more than this.
 */
const furtherRequestsMax = { pipelined: 2048, multiplexed: 16_384 }
/** A body that was read is assumed to be kept, up to the default limit of a route. A longer one is usually streamed. */
const keptBytesMax = mib
/** A body exists on the main thread and in the route's thread, and both collect it long after its request was cut. */
const bodyCopies = 6
/** The objects of one chunk or one header. */
const itemBytes = 128
/** The longest write to a stream of HTTP/2. */
const writeBytesMax = 64 * kib
/** A client that ignores this many refused streams loses its connection. */
const refusalsMax = 8
const refusedStream = 7

const heldField = Symbol('held')
type Counted = IncomingMessage & {
  [heldField]?: HeldRequest | undefined
  readonly stream?: ServerHttp2Stream
}

/** Returns undefined if no share counts this request, as on the control socket and after authentication on `--http`. */
export const heldOf = (request: Counted): HeldRequest | undefined => request[heldField]

export interface HeldRequestInit {
  readonly connection: HeldConnection
  readonly group: string
  readonly serve: (request: IncomingMessage, response: ServerResponse) => void
}

export class HeldRequest implements Holder, Payer, RouteTransfer {
  readonly connection: HeldConnection
  readonly group: string
  readonly weight = 1
  /** It has waited in vain, and must be answered with OVERLOADED. */
  isRefused = false
  /** The bound on open files covers the response. */
  isFile = false
  readonly #request: Counted
  readonly #response: ServerResponse
  readonly #serve: HeldRequestInit['serve']
  readonly #place: Place
  #state: 'waiting' | 'running' | 'closed' = 'waiting'
  /** A request that starts later must not join the trace of the one that makes room. */
  #context: AsyncResource | undefined
  readonly #ownBytes: number
  #bodyBytes = 0
  #responseBytes = 0
  #lastWriteBytes = 0
  #kind: StreamKind = 'response'
  #unsent: Set<Cancel> | undefined
  #isReceiving = false
  #progressMs = 0

  constructor(request: Counted, response: ServerResponse, init: HeldRequestInit) {
    const { connection, group } = init
    this.connection = connection
    this.group = group
    this.#request = request
    this.#response = response
    this.#serve = init.serve
    request[heldField] = this
    const { memory } = connection.share
    const isFirst = connection.requests.size === 0
    const countMax = furtherRequestsMax[request.stream === undefined ? 'pipelined' : 'multiplexed']
    const baseBytes = Math.max(requestBytes, isFirst ? 0 : Math.ceil(memory.limits.max / countMax))
    let headBytes = request.url?.length ?? 0
    for (const text of request.rawHeaders) headBytes += itemBytes / 4 + text.length
    this.#ownBytes = baseBytes + copies * headBytes
    // A request that has not started holds about half as much.
    const how = { discount: baseBytes >> 1, isForced: isFirst || request.stream === undefined }
    this.#place = memory.enter(group, this, this.#ownBytes, how)
    connection.requests.add(this)
    ;(request.stream ?? response).on('close', () => this.close())
  }

  /** Serves the request now, or when its turn comes. */
  open(hasBody: boolean): void {
    if (hasBody) this.#meterBody(this.#request.stream ?? this.#request)
    this.connection.resetHead()
    this.connection.update()
    this.#update()
    // A pipelined request waits until the connection is free for its response.
    if (this.#response.socket === null) this.#response.once('socket', () => this.start())
    else if (this.#place.state === 'held') this.start()
    if (this.#state === 'waiting') this.#context = new AsyncResource('glyn:request')
  }

  start(): void {
    this.connection.starts.add(this)
  }

  /** Passes the request to the server. */
  run(): void {
    if (this.#state !== 'waiting' || this.connection.isDestroyed || this.#request.stream?.closed) return
    this.#state = 'running'
    this.connection.refusals = 0
    if (this.#isReceiving) this.#progressMs = performance.now()
    if (this.#context === undefined) this.#serve(this.#request, this.#response)
    else this.#context.runInAsyncScope(this.#serve, undefined, this.#request, this.#response)
  }

  refuse(why: 'timeout' | 'overflow'): void {
    this.isRefused = true
    if (why === 'timeout') this.start()
    else if (++this.connection.refusals > refusalsMax) this.connection.drop()
    else this.#request.stream?.close(refusedStream)
  }

  drop(): void {
    if (this.#unsent?.size) increase(this.connection.share.closedStreams, this.#kind, 1)
    this.cut()
  }

  cut(): void {
    const { stream } = this.#request
    // Without an error, the stream would look complete.
    if (stream === undefined) this.connection.drop()
    else stream.destroy(new Error('the response was cut'))
  }

  /** A client with many responses reads each of them rarely, so progress with any of them counts. */
  stalledSinceMs(): number | undefined {
    if (this.#state !== 'running') return undefined
    if (this.#unsent?.size || this.#response.writableEnded)
      return Math.max(this.#progressMs, this.connection.sentMs)
    if (!this.#isReceiving || this.#response.headersSent) return undefined
    if (this.#unreadBytes() === 0) return this.#progressMs
    // The client is waiting for the node.
    this.#progressMs = performance.now()
    return undefined
  }

  stalledMs(): number | undefined {
    const sinceMs = this.stalledSinceMs()
    return sinceMs === undefined ? undefined : performance.now() - sinceMs
  }

  /** Takes the place of the node's account for unsent bytes, so that strangers cannot close the streams of operators. */
  openAccount(kind: StreamKind): UnsentAccount {
    this.#kind = kind
    return {
      hold: (message, bytes) => this.hold(bytes, message),
      progress: () => {
        this.connection.sentMs = performance.now()
      },
      end: () => this.#releaseUnsent(),
    }
  }

  charge(bytes: number): void {
    increase(this.connection.share.unsentBytes, this.#kind, bytes)
    this.#responseBytes += bytes
    if (!this.isFile) this.#update()
  }

  exempt(): void {
    this.#request[heldField] = undefined
    this.connection.share.memory.release(this.#place)
    this.run()
  }

  close(): void {
    if (this.#state === 'closed') return
    this.#state = 'closed'
    const { connection } = this
    const { stream } = this.#request
    if ((stream?.rstCode || stream?.aborted) && this.#lastWriteBytes > 0) connection.owe(this.#lastWriteBytes)
    this.#releaseUnsent()
    connection.uploads?.end(this)
    this.connection.starts.delete(this)
    // A client can open and reset any number of streams within one turn of the event loop.
    if (stream === undefined || this.#place.state === 'waiting') connection.share.memory.release(this.#place)
    else this.connection.starts.afterTurn(() => connection.share.memory.release(this.#place))
    connection.remove(this)
  }

  #update(): void {
    const responseBytes = this.isFile ? 0 : this.#responseBytes
    this.connection.share.memory.resize(
      this.#place,
      this.#ownBytes + bodyCopies * this.#bodyBytes + copies * responseBytes,
    )
  }

  /** Counts unsent bytes until the result is called or the request ends. Responses share the bytes of one `message`. */
  hold(bytes: number, message?: object): Cancel {
    if (this.#state === 'closed') return () => {}
    const { messages } = this.connection.share
    // A response may hold one message twice, so each hold is a payer of its own.
    const payer: Payer = { charge: amount => this.charge(amount) }
    const payers = (message && messages.get(message)) ?? new Set()
    const release = (): void => {
      if (!unsent.delete(release)) return
      const [charged, next] = payers
      payers.delete(payer)
      if (charged !== payer) return
      if (message !== undefined && next === undefined) messages.delete(message)
      this.charge(-bytes)
      next?.charge(bytes)
    }
    this.#unsent ??= new Set()
    const unsent = this.#unsent.add(release)
    if (unsent.size === 1) this.#progressMs = performance.now()
    this.#lastWriteBytes = Math.min(bytes, writeBytesMax)
    if (message !== undefined) messages.set(message, payers)
    if (payers.add(payer).size === 1) this.charge(bytes)
    return release
  }

  #releaseUnsent(): void {
    for (const release of this.#unsent ?? []) release()
  }

  #unreadBytes(): number {
    return this.#request.readableLength + (this.#request.stream?.readableLength ?? 0)
  }

  /** Node pushes each chunk into `source` when it arrives, whether or not the body is being read. */
  #meterBody(source: Readable): void {
    const { connection } = this
    const push = source.push.bind(source)
    let [receivedBytes, chunks] = [0, 0]
    const count = (): void => {
      const unreadBytes = this.#unreadBytes()
      if (unreadBytes === 0) chunks = 0
      this.#bodyBytes = unreadBytes + chunks * itemBytes + Math.min(receivedBytes - unreadBytes, keptBytesMax)
      this.#update()
    }
    this.#isReceiving = true
    this.#request.once('end', count)
    source.push = (chunk: Buffer | null): boolean => {
      // A short chunk of HTTP/2 would keep the whole buffer of its read.
      const isWasteful = chunk !== null && chunk.buffer.byteLength > 8 * chunk.length
      const wantsMore = push(isWasteful ? Buffer.from(new Uint8Array(chunk).buffer) : chunk)
      this.#isReceiving = chunk !== null
      this.#progressMs = performance.now()
      receivedBytes += chunk?.length ?? 0
      chunks += 1
      connection.resetHead()
      if (chunk === null || this.#state !== 'running') connection.uploads?.end(this)
      else if (receivedBytes > 32 * kib) connection.uploads?.widen(this)
      count()
      return wantsMore
    }
  }
}
