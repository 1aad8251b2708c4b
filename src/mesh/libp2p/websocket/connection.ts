// Presents an open WebSocket as a connection of libp2p, with backpressure in both directions.
import {
  AbstractMultiaddrConnection,
  type AbstractMultiaddrConnectionInit,
  type SendResult,
} from '@libp2p/utils'
import type { WebSocket } from 'ws'

export const socketOptions = {
  // The payload is encrypted, so it does not compress.
  perMessageDeflate: false,
  // Our own messages have at most 64 KiB.
  maxPayload: 4 * 1024 * 1024,
  // A peer that does not confirm the close must not keep a stopping process alive.
  closeTimeout: 1000,
}
/** The unsent bytes at which writers must wait, as for a TCP socket. More would delay heartbeats on a slow link. */
const unsentBytesMax = 64 * 1024

export class WebSocketConnection extends AbstractMultiaddrConnection {
  readonly #socket: WebSocket

  constructor(socket: WebSocket, init: AbstractMultiaddrConnectionInit) {
    super(init)
    this.#socket = socket
    socket.on('message', data => this.onData(data))
    socket.on('error', error => this.abort(error))
    socket.once('close', () => this.onTransportClosed())
  }

  sendData(data: { readonly byteLength: number; subarray(): Uint8Array }): SendResult {
    const hasRoom = (): boolean => this.#socket.bufferedAmount < unsentBytesMax
    this.#socket.send(data.subarray(), error => {
      if (error) this.abort(error)
      else if (this.writableNeedsDrain && hasRoom()) this.safeDispatchEvent('drain')
    })
    return { sentBytes: data.byteLength, canSendMore: hasRoom() }
  }

  async sendClose(): Promise<void> {
    this.#socket.close()
  }

  sendReset(): void {
    this.#socket.terminate()
  }

  sendPause(): void {
    this.#socket.pause()
  }

  sendResume(): void {
    this.#socket.resume()
  }
}
