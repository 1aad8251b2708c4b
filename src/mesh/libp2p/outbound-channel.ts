// The outbound half of a channel to one peer: a queue, and a stream that is reopened for as long as there is a
// connection.
import type { Connection, Stream } from '@libp2p/interface'
import type { Cancel, Clock } from '../../core/clock.ts'
import { withDeadline } from '../../time/waiting.ts'
import { createFrameQueue, type FrameQueue } from './frame-queue.ts'

/** On a slow link, the handshake waits behind the data of the other streams. A dead connection is closed sooner. */
const openTimeoutMs = 30_000
const reopenMs = 100

export interface OutboundChannel {
  readonly queue: FrameQueue
  isOpen(): boolean
  /** Opens the stream unless it is open or opening. */
  open(): void
  /**
   * Moves an open stream off a connection that has been superseded. The old stream is used until the new one is open,
   * and then ends with a whole frame, so nothing is lost or delayed.
   */
  move(): void
  /** Closes the stream, discards the queue, and returns the number of dropped frames. */
  close(): number
}

interface OutboundChannelInit {
  readonly clock: Clock
  readonly protocol: string
  readonly isGathered: boolean
  /** Returns a connection on which to open the stream. */
  readonly connection: () => Connection | undefined
  readonly isSuperseded: (connection: Connection) => boolean
  /** A complete frame that is written first on every new stream. */
  readonly greeting?: Uint8Array
  onOpen(): void
  /** Called when the peer has read the old stream of a move to its end. */
  onMoved(): void
  /** Called when an open stream has closed and is being reopened. */
  onLost(): void
  /** Called if the peer does not support the protocol. There is no retry until `open` is called. */
  onRefused(error: Error): void
}

export function createOutboundChannel(init: OutboundChannelInit): OutboundChannel {
  const { clock, protocol } = init
  const queue = createFrameQueue(clock, init)
  let stream: Stream | undefined
  let carrier: Connection | undefined
  let isOpening = false
  let isClosed = false
  let retry: Cancel | undefined

  const open = (): void => {
    if (stream === undefined) openNext()
  }
  const move = (): void => {
    if (stream !== undefined && carrier !== undefined && init.isSuperseded(carrier)) openNext()
  }
  const retryAfter = (delayMs: number): void => {
    retry?.()
    retry = clock.after(delayMs, () => (stream === undefined ? open() : move()))
  }

  const openNext = (): void => {
    if (isClosed || isOpening) return
    const connection = init.connection()
    if (connection === undefined) return
    retry?.()
    retry = undefined
    isOpening = true
    withDeadline(clock, openTimeoutMs, signal => connection.newStream(protocol, { signal }))
      .finally(() => {
        isOpening = false
      })
      .then(
        opened => use(opened, connection),
        (error: Error) => {
          if (isClosed) return
          if (error.name === 'UnsupportedProtocolError') init.onRefused(error)
          else retryAfter(reopenMs)
        },
      )
  }

  const use = (opened: Stream, connection: Connection): void => {
    if (isClosed) {
      opened.abort(new Error('the link is closed'))
      return
    }
    if (opened.status !== 'open') {
      retryAfter(reopenMs)
      return
    }
    // If the end of the old stream cannot be sent, its reset releases the new one at the peer.
    const old = stream
    old?.close().catch((error: Error) => old.abort(error))
    stream = opened
    carrier = connection
    opened.addEventListener('drain', () => {
      if (stream === opened) queue.drained()
    })
    opened.addEventListener('close', () => {
      if (stream !== opened) return isClosed ? undefined : init.onMoved()
      stream = undefined
      queue.detach()
      if (isClosed) return
      init.onLost()
      retryAfter(0)
    })
    const write = (bytes: Uint8Array): boolean => {
      try {
        return opened.send(bytes)
      } catch {
        // The stream is closing, and its close event opens the next one.
        return false
      }
    }
    if (init.greeting !== undefined) write(init.greeting)
    queue.attach({ send: write })
    init.onOpen()
    move()
  }

  return {
    queue,
    isOpen: () => stream !== undefined,
    open,
    move,
    close: () => {
      isClosed = true
      retry?.()
      const opened = stream
      stream = undefined
      queue.detach()
      opened?.abort(new Error('the link is closed'))
      return queue.clear()
    },
  }
}
