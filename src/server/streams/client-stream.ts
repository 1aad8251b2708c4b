// Writes a response at the pace of its client. What the client has not read yet counts towards the share of its
// listener, or else towards the node's unsent bytes.
import type { ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import type { Cancel } from '../../core/clock.ts'
import type { StreamKind, UnsentAccount, UnsentBytes } from '../../core/meters/unsent-bytes.ts'
import { heldOf } from '../budget/held-request.ts'
import { onSocketClose } from './on-socket-close.ts'

/** Long messages are written in slices, so that a slow client can be told from a stalled one. */
const sliceBytes = 256 * 1024
/** TLS makes an encrypted copy of each write, which watchers cannot share. This is the size of one TLS record. */
const tlsSliceBytes = 16 * 1024

interface Part {
  readonly bytes: Uint8Array
  readonly release: Cancel | undefined
}

/** A message that is encoded once for many streams. `chunk` has it in the framing of HTTP/1.1. */
export interface ShortMessage {
  readonly bytes: Uint8Array
  readonly chunk: Uint8Array
}

export function toShortMessage(text: string): ShortMessage {
  const head = `${Buffer.byteLength(text).toString(16)}\r\n`
  const chunk = Buffer.from(`${head}${text}\r\n`)
  return { bytes: chunk.subarray(head.length, -2), chunk }
}

/** Destroys the connection, or the stream of HTTP/2. Without an error, that stream would look complete. */
export function cutResponse({ req }: ServerResponse): void {
  req.socket.destroy(req.httpVersionMajor === 2 ? new Error('the response was cut') : undefined)
}

export class ClientStream {
  readonly #response: ServerResponse
  readonly #socket: Socket
  readonly #account: UnsentAccount | undefined
  /** The first part is being written. Callers keep the queue short by awaiting `flushed`. */
  readonly #queue: Part[] = []
  /** The number of bytes of the first part that were passed to the socket. */
  #offset = 0
  #state: 'open' | 'ending' | 'closed' = 'open'
  /** True once the headers have left, if the body goes to a plain socket in chunks of HTTP/1.1. */
  #takesChunks = false
  readonly #onFlushed = new Set<() => void>()
  readonly #stopListening: Cancel = () => {}

  /** The headers must have been written. `unsent` is undefined while the node starts. */
  constructor(response: ServerResponse, kind: StreamKind, unsent: UnsentBytes | undefined) {
    this.#response = response
    this.#socket = response.req.socket
    // A large answer has waited for room in a queue of its own.
    const held = kind === 'large-answer' ? undefined : heldOf(response.req)
    this.#account = held?.openAccount(kind) ?? unsent?.open(kind, () => this.destroy())
    this.#stopListening = onSocketClose(this.#socket, () => this.#close())
  }

  /** Whether the socket has taken everything. Heartbeats and other optional messages are written only then. */
  get isFlushed(): boolean {
    return this.#queue.length === 0
  }

  get queuedMessages(): number {
    return this.#queue.length
  }

  /** Bytes are not copied, so streams can share them. After the connection has closed, they are discarded. */
  write(message: Uint8Array | string): void {
    if (this.#state !== 'open' || message.length === 0) return
    const bytes = typeof message === 'string' ? Buffer.from(message) : message
    const release = this.#account?.hold(bytes, bytes.length)
    if (this.#queue.push({ bytes, release }) === 1) this.#writeSlice()
  }

  /**
   * Like `write`. The kernel usually takes a short message at once, and then there is nothing to queue or count. Otherwise
   * each stream is charged for a view of its own, because TLS copies such a message whole.
   */
  writeShort({ bytes, chunk }: ShortMessage): void {
    const socket = this.#socket
    if (this.#takesChunks && this.#state === 'open' && this.isFlushed && socket.writable) {
      socket.write(chunk)
      if (socket.writableLength === 0) return
      // An empty write completes after the rest of the chunk.
      const release = this.#account?.hold(chunk.subarray(), chunk.length)
      this.#queue.push({ bytes: bytes.subarray(0, 0), release })
      socket.write('', this.#onWritten)
    } else this.write(bytes.subarray())
  }

  /** Resolves when the socket has taken everything. Throws the reason of the signal, which must abort on a disconnect. */
  flushed(signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      const settle = (): void => {
        if (!signal.aborted && (this.#state === 'closed' || !this.isFlushed)) return
        this.#onFlushed.delete(settle)
        signal.removeEventListener('abort', settle)
        if (signal.aborted) reject(signal.reason)
        else resolve()
      }
      this.#onFlushed.add(settle)
      signal.addEventListener('abort', settle)
      settle()
    })
  }

  /** Ends the response after everything that was written. */
  end(): void {
    if (this.#state !== 'open') return
    this.#state = 'ending'
    if (this.isFlushed) this.#finish()
  }

  /** Cuts the response. Clients treat that as a failure of the network, and retry or resume. */
  destroy(): void {
    this.#close()
    cutResponse(this.#response)
  }

  #writeSlice(): void {
    const [part] = this.#queue
    if (part === undefined) return
    const start = this.#offset
    this.#offset += 'encrypted' in this.#socket ? tlsSliceBytes : sliceBytes
    this.#response.write(part.bytes.subarray(start, this.#offset), this.#onWritten)
  }

  readonly #onWritten = (error: Error | null | undefined): void => {
    const [part] = this.#queue
    if (part === undefined) return
    if (error) {
      this.destroy()
      return
    }
    if (this.#offset >= part.bytes.length) {
      this.#queue.shift()
      this.#offset = 0
      part.release?.()
    }
    this.#account?.progress()
    this.#takesChunks ||= this.#response.chunkedEncoding === true && !('encrypted' in this.#socket)
    if (!this.isFlushed) {
      this.#writeSlice()
      return
    }
    for (const settle of this.#onFlushed) settle()
    if (this.#state === 'ending') this.#finish()
  }

  #finish(): void {
    this.#close()
    this.#response.end()
  }

  #close(): void {
    this.#state = 'closed'
    this.#queue.length = 0
    this.#account?.end()
    this.#stopListening()
  }
}
