// Patches libp2p streams to pass data on directly if nothing is buffered.
import { StreamMessageEvent } from '@libp2p/interface'
import { AbstractMessageStream } from '@libp2p/utils'
import { internalsOf } from './internals.ts'

/** The part of Uint8ArrayList that the patch uses. */
interface ByteList {
  readonly byteLength: number
  append(data: Bytes): void
  prepend(data: ByteList): void
  consume(bytes: number): void
  sublist(from?: number): ByteList
}

type Bytes = Uint8Array | ByteList

/** The internals of every stream and connection. */
interface StreamInternals extends EventTarget {
  readonly readStatus: string
  readonly writeStatus: string
  readonly remoteWriteStatus: string
  readonly maxMessageSize?: number
  readonly readBuffer: ByteList
  readonly writeBuffer: ByteList
  writableNeedsDrain: boolean
  sendingData: boolean
  listenerCount(type: string): number
  send(data: Bytes): boolean
  onData(data: Bytes): void
  safeDispatchEvent(type: string, detail?: object): boolean
  abort(error: unknown): void
  /** May consume the bytes that it sends from the list. */
  sendData(data: ByteList): { readonly sentBytes: number; readonly canSendMore: boolean }
  processSendQueue(): boolean
  dispatchReadBuffer(): void
  checkWriteBufferLength(): void
}

const patched = new WeakSet<object>()

/**
 * Patches all streams of one copy of `@libp2p/utils` to buffer only if data is already waiting.
 *
 * A frame passes through four streams on each side: its channel's, yamux, noise and TCP. In each, version 7.4.9
 * buffers it, takes it out as a list of chunks, copies that list, and dispatches events that have no listener. Together
 * with the small-message path of noise-cipher.ts, the patch saves a measured 10 % of the CPU time of three nodes.
 */
export function directStreams(utils = { AbstractMessageStream }): void {
  const streams = utils.AbstractMessageStream.prototype as unknown as StreamInternals
  if (patched.has(streams)) return
  // Only an instance has the fields. Subclasses supply `sendData`, and `maxMessageSize` is optional.
  const sample: unknown = Reflect.construct(utils.AbstractMessageStream, [
    { log: () => {}, maxMessageSize: 1 },
  ])
  internalsOf<Omit<StreamInternals, keyof EventTarget | 'sendData'>>('a stream of @libp2p/utils', sample, {
    readStatus: 'string',
    writeStatus: 'string',
    remoteWriteStatus: 'string',
    maxMessageSize: 'number',
    readBuffer: 'object',
    writeBuffer: 'object',
    writableNeedsDrain: 'boolean',
    sendingData: 'boolean',
    listenerCount: 'function',
    send: 'function',
    onData: 'function',
    safeDispatchEvent: 'function',
    abort: 'function',
    processSendQueue: 'function',
    dispatchReadBuffer: 'function',
    checkWriteBufferLength: 'function',
  })
  patched.add(streams)
  const { send, onData, safeDispatchEvent } = streams

  streams.send = function (data) {
    const { byteLength } = data
    const isWaiting = this.writableNeedsDrain || this.sendingData || this.writeBuffer.byteLength > 0
    const isWhole = byteLength > 0 && byteLength <= (this.maxMessageSize ?? byteLength)
    if (isWaiting || !isWhole || this.writeStatus !== 'writable') return send.call(this, data)
    return sendAtOnce(this, data)
  }

  streams.onData = function (data) {
    const isWaiting = this.readBuffer.byteLength > 0 || this.listenerCount('message') === 0
    if (isWaiting || data.byteLength === 0 || this.readStatus !== 'readable') {
      onData.call(this, data)
      return
    }
    this.dispatchEvent(new StreamMessageEvent(data as Uint8Array))
    // This closes the stream if these were its last bytes.
    if (this.remoteWriteStatus === 'closed') this.dispatchReadBuffer()
  }

  streams.safeDispatchEvent = function (type, detail) {
    return this.listenerCount(type) === 0 || safeDispatchEvent.call(this, type, detail)
  }
}

function sendAtOnce(stream: StreamInternals, data: Bytes): boolean {
  const { writeBuffer } = stream
  const { byteLength } = data
  writeBuffer.append(data)
  const left = writeBuffer.sublist()
  writeBuffer.consume(byteLength)
  stream.sendingData = true
  try {
    const { sentBytes, canSendMore } = stream.sendData(left)
    if (sentBytes < byteLength)
      writeBuffer.prepend(left.byteLength === byteLength ? left.sublist(sentBytes) : left)
    if (!canSendMore) {
      stream.writableNeedsDrain = true
      stream.checkWriteBufferLength()
      return false
    }
  } catch (error) {
    stream.abort(error)
    throw error
  } finally {
    stream.sendingData = false
  }
  // Flush the data that was queued during this send.
  if (writeBuffer.byteLength > 0) return stream.processSendQueue()
  stream.safeDispatchEvent('idle')
  return true
}
