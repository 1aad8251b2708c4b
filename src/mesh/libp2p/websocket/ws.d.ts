// The part of `ws` that this folder uses. The package has no types of its own.
declare module 'ws' {
  import type { EventEmitter } from 'node:events'
  import type { IncomingMessage } from 'node:http'
  import type { RequestOptions } from 'node:https'
  import type { Duplex } from 'node:stream'

  export class WebSocket extends EventEmitter<{
    open: []
    message: [Buffer]
    error: [Error]
    close: []
    'unexpected-response': [unknown, IncomingMessage]
  }> {
    constructor(url: URL, options: RequestOptions)
    readonly bufferedAmount: number
    send(data: Uint8Array, onWritten: (error?: Error | null) => void): void
    pause(): void
    resume(): void
    close(): void
    terminate(): void
  }

  type Verify = (
    client: { origin?: string; req: IncomingMessage },
    done: (ok: boolean, status: number) => void,
  ) => void

  export class WebSocketServer {
    constructor(options: { noServer: true; verifyClient: Verify })
    readonly clients: Set<WebSocket>
    handleUpgrade(
      request: IncomingMessage,
      stream: Duplex,
      head: Buffer,
      done: (socket: WebSocket) => void,
    ): void
  }
}
