// Charges a connection to its listener's share, from its acceptance until it closes or its caller is authenticated.
import type { ServerHttp2Session } from 'node:http2'
import type { Socket } from 'node:net'
import { headerBytesMax } from '../http-limits.ts'
import type { Holder, Place } from './fair-pool.ts'
import { kib, type ListenerShare } from './listener-share.ts'
import type { PacedStarts } from './paced-starts.ts'
import { UploadWindow } from './upload-window.ts'

/** Estimates of the resident memory. A handshake includes the longest greeting that OpenSSL accepts. */
const bytesByPhase = { plain: 5 * kib, handshake: 160 * kib, tls: 56 * kib, http2: 88 * kib }
const handshakeWeight = 8
const waitingBytes = 3 * kib
/** A request in progress, without its headers and bodies. */
export const requestBytes = 20 * kib
/** A byte in transit also exists as a copy: encrypted, in a route's thread, or as garbage. */
export const copies = 2

/** What a connection needs to know about its requests. */
export interface RequestOnConnection {
  /** Stops counting it, and starts it if it is waiting. */
  exempt(): void
  close(): void
}

export class HeldConnection implements Holder {
  readonly share: ListenerShare
  readonly starts: PacedStarts
  readonly group: string
  readonly isFromProxy: boolean
  readonly requests = new Set<RequestOnConnection>()
  /** When the client last took a part of any response. */
  sentMs = 0
  /** The streams that were refused since one was last started. */
  refusals = 0
  /** It has sent an authenticated request, and is no longer counted. */
  isExempt = false
  uploads: UploadWindow | undefined
  readonly #place: Place
  readonly #serve: () => void
  #socket: Socket
  #session: ServerHttp2Session | undefined
  #phase: keyof typeof bytesByPhase
  #idleSinceMs = performance.now()
  /** The bytes of a request whose headers are not complete yet. */
  #headBytes = 0
  /** Responses that were cut, but may still be in the socket's buffer. */
  #debt: { bytes: number; readonly sinceMs: number } | undefined

  constructor(
    socket: Socket,
    init: Pick<HeldConnection, 'share' | 'starts' | 'group' | 'isFromProxy'> & {
      isTls: boolean
      serve(): void
    },
  ) {
    this.share = init.share
    this.starts = init.starts
    this.group = init.group
    this.isFromProxy = init.isFromProxy
    this.#socket = socket
    this.#serve = init.serve
    this.#phase = init.isTls ? 'handshake' : 'plain'
    const cost = this.#cost()
    // Waiting connections have descriptors too.
    const discount = cost - Math.max(waitingBytes, 4 * this.share.connectionBytesMin)
    this.#place = this.share.memory.enter(this.group, this, cost, { discount })
    socket.once('close', () => this.#close())
  }

  get isWaiting(): boolean {
    return this.#place.state === 'waiting'
  }

  get isDestroyed(): boolean {
    return this.#socket.destroyed
  }

  /** Serves the connection now, or when the share has room. */
  open(): void {
    if (!this.isWaiting) this.start()
    this.update()
  }

  get weight(): number {
    return this.#phase === 'handshake' ? handshakeWeight : 1
  }

  start(): void {
    this.#idleSinceMs = performance.now()
    this.starts.add(this)
  }

  run(): void {
    this.#idleSinceMs = performance.now()
    if (!this.isDestroyed) this.#serve()
  }

  secure(socket: Socket): void {
    this.#socket = socket
    this.#phase = 'tls'
    this.#idleSinceMs = performance.now()
    this.update()
  }

  useSession(session: ServerHttp2Session): void {
    this.#session = session
    this.#phase = 'http2'
    this.uploads = new UploadWindow(session, this.share.memory, () => this.update())
    this.update()
  }

  /** Counts the bytes of incomplete headers. This moves the reading of the socket into JavaScript, which is slower. */
  meterHeads(): void {
    this.#socket.on('data', ({ length }: Buffer) => {
      this.#headBytes = Math.min(this.#headBytes + length, headerBytesMax)
      this.update()
    })
  }

  /** Called when the bytes that have arrived turn out to belong to a request. */
  resetHead(): void {
    this.#headBytes = 0
  }

  remove(request: RequestOnConnection): void {
    this.requests.delete(request)
    if (this.requests.size === 0) this.#idleSinceMs = performance.now()
    this.update()
  }

  /** Resetting a stream does not free what the socket has not taken. The answer to a ping proves that it has left. */
  owe(bytes: number): void {
    if (this.#session?.destroyed !== false) return
    if (this.#debt === undefined) {
      this.#debt = { bytes: 0, sinceMs: performance.now() }
      this.#session.ping(() => {
        this.#debt = undefined
        this.update()
      })
    }
    this.#debt.bytes += bytes
  }

  update(): void {
    if (!this.isExempt) this.share.memory.resize(this.#place, this.#cost())
  }

  /** The caller is known, so the limits of its own calls apply from now on. */
  exempt(): void {
    this.isExempt = true
    this.share.memory.release(this.#place)
    for (const request of this.requests) request.exempt()
  }

  /** A request that is not counted cannot be left unanswered on HTTP/1.1, so the connection goes with it. */
  refusePipelined(): void {
    this.share.noteDropped('memory', 'refused', this.group)
    this.drop()
  }

  refuse(): void {
    this.drop()
  }

  drop(): void {
    const { parser } = this.#socket as { readonly parser?: { onIncoming: () => number } | null }
    // Node would still build every pipelined request that it has read. The result 2 stops its parser.
    if (parser) parser.onIncoming = () => 2
    this.#session?.destroy()
    this.#socket.destroy()
  }

  stalledSinceMs(): number | undefined {
    return this.#debt?.sinceMs ?? (this.requests.size === 0 ? this.#idleSinceMs : undefined)
  }

  isShared(): boolean {
    return this.requests.size > 0 && this.#debt === undefined
  }

  /** An idle connection pays for its next request, which therefore never waits. */
  #cost(): number {
    const own = bytesByPhase[this.#phase] + (this.requests.size === 0 ? requestBytes : 0)
    // The parser copies an incomplete header whenever it grows, and the allocator cannot reuse the smaller copies.
    const buffered =
      6 * this.#headBytes + copies * (this.#debt?.bytes ?? 0) + (this.uploads?.reservedBytes ?? 0)
    return Math.max(own + buffered, this.share.connectionBytesMin)
  }

  #close(): void {
    this.starts.delete(this)
    for (const request of this.requests) request.close()
    this.share.memory.release(this.#place)
  }
}
