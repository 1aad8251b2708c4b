// The link to one peer. It is up once both sides have exchanged hellos over any of their connections.
import type { Connection, Stream, StreamMessageEvent } from '@libp2p/interface'
import { PbfReader, PbfWriter } from 'pbf'
import type { Cancel, Clock } from '../../core/clock.ts'
import type { Log } from '../../core/log.ts'
import { withDeadline } from '../../time/waiting.ts'
import { type Channel, meshNames } from '../mesh.ts'
import { createFrameParser, FrameFormatError } from './frame-parser.ts'
import { createFrameQueue, type FrameQueue } from './frame-queue.ts'

/** How long a link on a live connection has to reopen its `raft` streams after losing them. */
const repairMs = 5000

export interface Link {
  readonly peerId: string
  isUp(): boolean
  /** Why the link cannot come up on the current connections, if that is known. */
  refusal(): string | undefined
  /** Call this when a connection has opened, or one has closed while others remain. */
  refresh(): void
  accept(channel: Channel, stream: Stream, connection: Connection): void
  send(channel: Channel, frame: Uint8Array): boolean
  queuedBytes(channel: Channel): number
  /** Closes all streams, and returns the number of dropped frames. */
  close(): number
}

export interface LinkInit {
  readonly peerId: string
  readonly scope: string
  readonly session: string
  readonly clock: Clock
  readonly log: Log
  /** The open connections to the peer, oldest first. */
  readonly connections: () => readonly Connection[]
  readonly deliver: (channel: Channel, frame: Uint8Array) => void
  readonly onUp: () => void
  readonly onDown: () => void
  readonly onRefused: () => void
  /** Called if the link cannot be repaired, so that its connections are useless. */
  readonly onBroken: (reason: string) => void
}

interface Inbound {
  readonly stream: Stream
  /** Frames that arrived before the link was up. The stream is paused meanwhile. */
  held: Uint8Array[]
}

export function createLink(init: LinkInit): Link {
  const { peerId, clock, log } = init
  const inbound = new Map<Channel, Inbound>()
  const outbound = new Map<Channel, OutboundChannel>()
  let session: string | undefined
  let isGreeted = false
  let isUp = false
  let isClosed = false
  let refusal: string | undefined
  let repair: Cancel | undefined

  const out = (channel: Channel): OutboundChannel => {
    let known = outbound.get(channel)
    if (known === undefined) {
      known = createOutboundChannel({
        clock,
        protocol: meshNames.channel(init.scope, channel),
        isGathered: channel !== 'rpc',
        connection: () => init.connections()[0],
        ...(channel === 'raft' ? { greeting: greetingOf(init.session) } : {}),
        onOpen: channel === 'raft' ? maybeBecomeUp : () => {},
        onLost: channel === 'raft' ? armRepair : () => {},
        onRefused: error => {
          if (channel !== 'raft') return
          refusal = `the peer is not a glyn-node of scope ${init.scope} (it does not support ${meshNames.channel(init.scope, channel)})`
          log.debug({ peerId, err: error }, 'mesh: a peer of another scope or version is connected')
          init.onRefused()
        },
      })
      outbound.set(channel, known)
    }
    return known
  }

  const maybeBecomeUp = (): void => {
    if (isClosed || !isGreeted || !out('raft').isOpen()) return
    repair?.()
    repair = undefined
    if (isUp) return
    isUp = true
    init.onUp()
    for (const [channel, one] of inbound) {
      const frames = one.held
      one.held = []
      for (const frame of frames) init.deliver(channel, frame)
      if (one.stream.readStatus === 'paused') one.stream.resume()
    }
  }
  const becomeDown = (): void => {
    if (!isUp) return
    isUp = false
    init.onDown()
  }
  const armRepair = (): void => {
    if (isClosed || repair !== undefined) return
    repair = clock.after(repairMs, () => {
      repair = undefined
      init.onBroken(`the peer's streams were not reopened within ${repairMs} ms`)
    })
  }

  const greet = (hello: { readonly session: string }, connection: Connection): void => {
    const isAnotherRun = session !== undefined && session !== hello.session
    session = hello.session
    isGreeted = true
    if (isAnotherRun) {
      // The peer restarted before its old connections closed here. The queued frames were meant for the old process.
      becomeDown()
      for (const one of outbound.values()) one.close()
      outbound.clear()
      for (const old of init.connections()) {
        if (old.id !== connection.id) old.abort(new Error('the peer has restarted'))
      }
      out('raft').open()
    }
    maybeBecomeUp()
  }

  const accept = (channel: Channel, stream: Stream, connection: Connection): void => {
    // The peer reopens a stream only if the old one is dead, so no further frame from the old one may be delivered.
    const old = inbound.get(channel)
    const current: Inbound = { stream, held: [] }
    inbound.set(channel, current)
    old?.stream.abort(new Error('the peer reopened this channel'))
    if (channel === 'raft') isGreeted = false
    let expectsHello = channel === 'raft'

    const parser = createFrameParser(frame => {
      if (inbound.get(channel) !== current) return
      if (expectsHello) {
        expectsHello = false
        greet(decodeHello(frame), connection)
      } else if (isUp && current.held.length === 0) init.deliver(channel, frame)
      else current.held.push(frame)
    })
    stream.addEventListener('message', (event: StreamMessageEvent) => {
      try {
        const { data } = event
        if (data instanceof Uint8Array) parser.push(data)
        else for (const chunk of data) parser.push(chunk)
      } catch (error) {
        if (!(error instanceof FrameFormatError)) throw error
        log.warn({ peerId, channel, err: error }, 'mesh: closed a stream that carried a malformed frame')
        stream.abort(error)
      }
      if (!isUp && !expectsHello && stream.readStatus === 'readable') stream.pause()
    })
    stream.addEventListener('close', () => {
      if (inbound.get(channel) !== current) return
      inbound.delete(channel)
      if (channel !== 'raft') return
      isGreeted = false
      armRepair()
    })
    if (channel !== 'raft' && !isUp) stream.pause()
    else if (channel === 'raft') armRepair()
  }

  return {
    peerId,
    isUp: () => isUp,
    refusal: () => refusal,
    refresh: () => {
      refusal = undefined
      out('raft').open()
    },
    accept,
    send: (channel, frame) => {
      if (!isUp) return false
      const { queue, open } = out(channel)
      open()
      return queue.push(frame)
    },
    queuedBytes: channel => outbound.get(channel)?.queue.waitingBytes() ?? 0,
    close: () => {
      isClosed = true
      repair?.()
      let dropped = 0
      for (const one of outbound.values()) dropped += one.close()
      const streams = [...inbound.values()]
      inbound.clear()
      for (const { stream } of streams) stream.abort(new Error('the link is closed'))
      becomeDown()
      return dropped
    },
  }
}

/** Returns the hello with its length prefix, as the first frame of a stream. */
function greetingOf(session: string): Uint8Array {
  const hello = encodeHello(session)
  return Uint8Array.of(0, 0, 0, hello.length, ...hello)
}

// The first frame of a `raft` stream. It proves that the peer speaks this protocol, and identifies the peer's process.
//
//   message Hello { uint64 version = 1; bytes session = 2; }

interface Hello {
  version: number
  /** A hex id that changes with every start, which distinguishes a restarted peer from one that kept running. */
  session: string
}

const helloVersion = 1

function encodeHello(session: string): Uint8Array {
  const writer = new PbfWriter()
  writer.writeVarintField(1, helloVersion)
  writer.writeBytesField(2, Buffer.from(session, 'hex'))
  return writer.finish()
}

/** Throws FrameFormatError if the bytes are not a hello. */
function decodeHello(bytes: Uint8Array): Hello {
  const hello: Hello = { version: 0, session: '' }
  try {
    new PbfReader(bytes).readFields((tag, result: Hello, reader) => {
      if (tag === 1) result.version = reader.readVarint()
      else if (tag === 2) result.session = Buffer.from(reader.readBytes()).toString('hex')
    }, hello)
  } catch (cause) {
    throw new FrameFormatError('the first frame is not a hello', { cause })
  }
  if (hello.version < 1 || hello.session === '') throw new FrameFormatError('the first frame is not a hello')
  return hello
}

// The outbound half of a channel to one peer: a queue, and a stream that is reopened for as long as there is a
// connection.

/** On a slow link, the handshake waits behind the data of the other streams. A dead connection is closed sooner. */
const openTimeoutMs = 30_000
const reopenMs = 100

interface OutboundChannel {
  readonly queue: FrameQueue
  isOpen(): boolean
  /** Opens the stream unless it is open or opening. */
  open(): void
  /** Closes the stream, discards the queue, and returns the number of dropped frames. */
  close(): number
}

interface OutboundChannelInit {
  readonly clock: Clock
  readonly protocol: string
  readonly isGathered: boolean
  /** Returns a connection on which to open the stream. */
  readonly connection: () => Connection | undefined
  /** A complete frame that is written first on every new stream. */
  readonly greeting?: Uint8Array
  onOpen(): void
  /** Called when an open stream has closed and is being reopened. */
  onLost(): void
  /** Called if the peer does not support the protocol. There is no retry until `open` is called. */
  onRefused(error: Error): void
}

function createOutboundChannel(init: OutboundChannelInit): OutboundChannel {
  const { clock, protocol } = init
  const queue = createFrameQueue(clock, init)
  let stream: Stream | undefined
  let isOpening = false
  let isClosed = false
  let retry: Cancel | undefined

  const open = (): void => {
    if (isClosed || isOpening || stream !== undefined) return
    const connection = init.connection()
    if (connection === undefined) return
    retry?.()
    retry = undefined
    isOpening = true
    withDeadline(clock, openTimeoutMs, signal => connection.newStream(protocol, { signal }))
      .finally(() => {
        isOpening = false
      })
      .then(use, (error: Error) => {
        if (isClosed) return
        if (error.name === 'UnsupportedProtocolError') init.onRefused(error)
        else retry = clock.after(reopenMs, open)
      })
  }

  const use = (opened: Stream): void => {
    if (isClosed) {
      opened.abort(new Error('the link is closed'))
      return
    }
    if (opened.status !== 'open') {
      retry = clock.after(reopenMs, open)
      return
    }
    stream = opened
    opened.addEventListener('drain', () => {
      if (stream === opened) queue.drained()
    })
    opened.addEventListener('close', () => {
      if (stream !== opened) return
      stream = undefined
      queue.detach()
      if (isClosed) return
      init.onLost()
      retry = clock.after(0, open)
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
  }

  return {
    queue,
    isOpen: () => stream !== undefined,
    open,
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
