// Bounds what inbound connections can make a node hold before their handshake has ended. All listeners of a mesh share
// these bounds, and established connections do not count, so strangers cannot displace a member.
import type { Socket } from 'node:net'
import type { MultiaddrConnection, Upgrader, UpgraderOptions } from '@libp2p/interface'
import { addressGroupOf } from '../../core/access/address-group.ts'
import type { Cancel, Clock } from '../../core/clock.ts'
import type { Log } from '../../core/log.ts'
import {
  type HandshakeBound,
  type HandshakeCounts,
  noHandshakes,
} from '../../core/meters/handshake-counts.ts'
import { throttledLog } from '../../time/throttled-log.ts'
import type { InboundOptions } from './patches/noise.ts'

export const handshakeLimits = {
  connectionsMax: 256,
  /** As long as a dialler waits, for the answer and for the handshake together. */
  msMax: 15_000,
  /** A peer shows the secret after one round trip, or three with TLS. One that takes this long counts as stalled. */
  stalledMs: 2000,
  /** A peer shows the secret within its first 100 bytes. Each further byte could cost a message or a system call. */
  strangerBytesMax: 1024,
  /** The rest of the handshake, and the first streams that the peer opens. */
  bytesMax: 64 * 1024,
} as const

/** A parser turns a whole chunk into objects at once, so it gets small ones, and can be stopped in between. */
const sliceBytes = 1024

export interface Handshake {
  /** Counts the bytes that arrive on this socket, before any listener sees them. With TLS, pass the decrypted one. */
  meter(socket: Socket): void
  /** Sets how many more bytes the peer may send. */
  allow(bytes: number): void
  /** Records the client's address as a proxy reports it. It may be forged, so it only divides the share of the sender. */
  forwardedFor(address: string): void
  /** Runs the handshake of libp2p. If that succeeds, the bounds no longer apply to the connection. */
  upgrade(upgrader: Upgrader, connection: MultiaddrConnection, options: UpgraderOptions): Promise<void>
}

export interface Handshakes {
  /** Call it for each accepted socket. At the bound, it closes one connection, which may be this one. */
  begin(socket: Socket): Handshake | undefined
  /** Finds the handshake of a socket, or of the socket below a TLS socket. Undefined if it has ended. */
  of(socket: Socket): Handshake | undefined
  counts(): HandshakeCounts
  /** Closes all connections whose handshake has not ended. */
  closeAll(): void
}

interface Pending extends Handshake {
  readonly socket: Socket
  readonly beganMs: number
  readonly group: string
  /** The group, followed by that of the forwarded address. */
  client: string
  hasShownSecret: boolean
  end: Cancel
}

const keyOf = ({ remoteAddress, remotePort, localAddress, localPort }: Socket): string =>
  `${remoteAddress} ${remotePort} ${localAddress} ${localPort}`

export function createHandshakes(clock: Clock, log: Log): Handshakes {
  /** The oldest comes first. */
  const pending = new Map<string, Pending>()
  const dropped = { ...noHandshakes.dropped }

  function drop(one: Pending, bound: HandshakeBound): void {
    dropped[bound] += 1
    one.end()
    one.socket.destroy()
  }

  function makeRoom(): void {
    const all = [...pending.values()]
    const stalledAtMs = clock.now() - handshakeLimits.stalledMs
    // The newest connection has not shown the secret, so there is always a stranger.
    const strangers = all.filter(({ hasShownSecret }) => !hasShownSecret)
    const stalled = strangers.filter(({ beganMs }) => beganMs <= stalledAtMs)
    const [oldest] = largestGroup(largestGroup(stalled.length > 0 ? stalled : strangers, 'group'), 'client')
    if (oldest === undefined) return
    drop(oldest, 'connections')
    throttledLog(log, clock, 'mesh: handshakes').warn(
      { address: oldest.client },
      `mesh: over ${handshakeLimits.connectionsMax} connections are in their handshake, so some without the cluster secret are closed. If this lasts, block their address`,
    )
  }

  function begin(socket: Socket): Handshake | undefined {
    if (socket.destroyed || socket.remoteAddress === undefined) return void socket.destroy()
    const [key, group] = [keyOf(socket), addressGroupOf(socket.remoteAddress)]
    let bytesLeft: number = handshakeLimits.strangerBytesMax
    let stopMetering: Cancel = () => {}
    const cancelDeadline = clock.after(handshakeLimits.msMax, () => drop(one, 'time'))
    const one: Pending = {
      socket,
      beganMs: clock.now(),
      group,
      client: group,
      hasShownSecret: false,
      end() {
        cancelDeadline()
        if (pending.get(key) === one) pending.delete(key)
      },
      meter(metered) {
        stopMetering = filterReads(metered, bytes => {
          bytesLeft -= bytes
          if (bytesLeft < 0 && !socket.destroyed) drop(one, 'bytes')
          return !socket.destroyed
        })
      },
      allow(bytes) {
        bytesLeft = bytes
      },
      forwardedFor(address) {
        one.client = `${group} for ${addressGroupOf(address)}`
      },
      async upgrade(upgrader, connection, options) {
        const onSecretShown = (): void => {
          one.hasShownSecret = true
          bytesLeft = handshakeLimits.bytesMax
        }
        const watching: UpgraderOptions & InboundOptions = { ...options, onSecretShown }
        await upgrader.upgradeInbound(connection, watching)
        stopMetering()
        one.end()
      },
    }
    socket.once('close', one.end)
    pending.set(key, one)
    if (pending.size > handshakeLimits.connectionsMax) makeRoom()
    return pending.get(key)
  }

  return {
    begin,
    of: socket => pending.get(keyOf(socket)),
    counts: () => ({ pending: pending.size, dropped: { ...dropped } }),
    closeAll() {
      for (const { socket } of pending.values()) socket.destroy()
    },
  }
}

/** Of groups with the same size, it returns the one with the oldest connection. */
const largestGroup = (all: readonly Pending[], by: 'group' | 'client'): readonly Pending[] =>
  [...Map.groupBy(all, one => one[by]).values()].reduce((a, b) => (b.length > a.length ? b : a), [])

/** Passes the incoming bytes on in slices, for as long as `admits` returns true. A `data` listener could stop nothing. */
function filterReads(socket: Socket, admits: (bytes: number) => boolean): Cancel {
  const { push } = socket
  socket.push = (chunk: Buffer | null) => {
    if (chunk === null) return push.call(socket, chunk)
    let wantsMore = true
    for (let offset = 0; offset < chunk.length; offset += sliceBytes) {
      const slice = chunk.subarray(offset, offset + sliceBytes)
      if (!admits(slice.length)) return false
      wantsMore = push.call(socket, slice)
    }
    return wantsMore
  }
  return () => {
    socket.push = push
  }
}
