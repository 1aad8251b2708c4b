// The link to one peer. It is up once both sides have exchanged hellos over any of their connections.
//
// When a direct connection supersedes a relayed one, each channel moves to it without losing or reordering a frame: the
// sender ends its old stream, and the receiver holds the frames of the new stream until then.
import type { Connection, Stream, StreamMessageEvent } from '@libp2p/interface'
import { PbfReader, PbfWriter } from 'pbf'
import type { Cancel, Clock } from '../../core/clock.ts'
import type { Log } from '../../core/log.ts'
import { type Channel, meshNames } from '../mesh.ts'
import { createFrameParser, FrameFormatError } from './frame-parser.ts'
import { createOutboundChannel, type OutboundChannel } from './outbound-channel.ts'

/** How long a link on a live connection has to reopen its `raft` streams after losing them. */
const repairMs = 5000

export const channels: readonly Channel[] = ['raft', 'bulk', 'rpc']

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
  /** The open connections to the peer, by rank and then by age. */
  readonly connections: () => readonly Connection[]
  /** A connection is superseded by one with a lower rank. */
  readonly rankOf: (connection: Connection) => number
  readonly deliver: (channel: Channel, frame: Uint8Array) => void
  readonly onUp: () => void
  readonly onDown: () => void
  readonly onRefused: () => void
  /** Called if the link cannot be repaired, so that its connections are useless. */
  readonly onBroken: (reason: string) => void
}

interface Inbound {
  readonly stream: Stream
  readonly connection: Connection
  /** Frames that arrived before their turn. The stream is paused meanwhile. */
  held: Uint8Array[]
}

export function createLink(init: LinkInit): Link {
  const { peerId, clock, log } = init
  /** The streams of each channel, oldest first. Only the first delivers, and there are several only during a move. */
  const inbound = new Map<Channel, readonly Inbound[]>()
  const outbound = new Map<Channel, OutboundChannel>()
  let session: string | undefined
  let isGreeted = false
  let isUp = false
  let isClosed = false
  let refusal: string | undefined
  let repair: Cancel | undefined

  const streamsOf = (channel: Channel): readonly Inbound[] => inbound.get(channel) ?? []
  const isSuperseded = (connection: Connection): boolean =>
    init.rankOf(init.connections()[0] ?? connection) < init.rankOf(connection)

  /** The `raft` streams never idle on a connection, so one without channels has been left by both sides. */
  const closeSuperseded = (): void => {
    const isChannel = ({ protocol }: Stream): boolean =>
      channels.some(channel => protocol === meshNames.channel(init.scope, channel))
    for (const connection of init.connections())
      if (isUp && isSuperseded(connection) && !connection.streams.some(isChannel))
        connection.abort(new Error('a better connection has replaced this one'))
  }

  const release = (channel: Channel): void => {
    const [first] = streamsOf(channel)
    if (!isUp || first === undefined) return
    const frames = first.held
    first.held = []
    for (const frame of frames) init.deliver(channel, frame)
    if (first.stream.readStatus === 'paused') first.stream.resume()
  }

  const out = (channel: Channel): OutboundChannel => {
    let known = outbound.get(channel)
    if (known === undefined) {
      known = createOutboundChannel({
        clock,
        protocol: meshNames.channel(init.scope, channel),
        isGathered: channel !== 'rpc',
        connection: () => init.connections()[0],
        isSuperseded,
        onMoved: closeSuperseded,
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
    for (const channel of channels) release(channel)
    closeSuperseded()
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
    // A stream on a relayed connection may be moving, and ends by itself. Any other is reopened only if it is dead, so no
    // further frame from it may be delivered.
    const before = streamsOf(channel)
    const moving = before.filter(old => !old.connection.direct && old.connection !== connection)
    const current: Inbound = { stream, connection, held: [] }
    inbound.set(channel, [...moving, current])
    for (const old of before)
      if (!moving.includes(old)) old.stream.abort(new Error('the peer reopened this channel'))
    if (channel === 'raft') isGreeted = false
    let expectsHello = channel === 'raft'
    const hasTurn = (): boolean => isUp && streamsOf(channel)[0] === current

    const parser = createFrameParser(frame => {
      if (!streamsOf(channel).includes(current)) return
      if (expectsHello) {
        expectsHello = false
        greet(decodeHello(frame), connection)
      } else if (hasTurn() && current.held.length === 0) init.deliver(channel, frame)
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
      if (!hasTurn() && !expectsHello && stream.readStatus === 'readable') stream.pause()
    })
    stream.addEventListener('end', () => void stream.close().catch((error: Error) => stream.abort(error)))
    stream.addEventListener('close', () => {
      if (!streamsOf(channel).includes(current)) return
      const rest = streamsOf(channel).filter(other => other !== current)
      inbound.set(channel, rest)
      if (rest.length > 0) {
        release(channel)
        closeSuperseded()
      } else if (channel === 'raft') {
        isGreeted = false
        armRepair()
      }
    })
    if (channel !== 'raft' && !hasTurn()) stream.pause()
    else if (channel === 'raft') armRepair()
  }

  return {
    peerId,
    isUp: () => isUp,
    refusal: () => refusal,
    refresh: () => {
      refusal = undefined
      out('raft').open()
      for (const one of outbound.values()) one.move()
      closeSuperseded()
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
      const streams = [...inbound.values()].flat()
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
