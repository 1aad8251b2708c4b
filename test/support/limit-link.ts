// Limits the bandwidth of the links of a memory network. As with yamux, the streams of one direction take
// turns, so a heartbeat waits behind a whole window of another stream.
import type { MemoryNetwork } from '../../src/mesh/memory/memory-mesh.ts'
import type {
  CreateShaper,
  MemoryConnection,
  NetworkView,
  Transfer,
} from '../../src/mesh/memory/network-view.ts'

const windowBytes = 256 * 1024
/** A transfer is sent in pieces that each occupy the line for at most this long. */
const pieceMs = 50

interface Waiting {
  readonly transfer: Transfer
  readonly arrive: () => void
  bytesLeft: number
}

/** One direction of a connection. */
interface Line {
  /** The streams that have data, in the order of their turns. The line is busy unless this is empty. */
  readonly streams: Map<string, Waiting[]>
  turnBytes: number
}

const limitsByNetwork = new WeakMap<MemoryNetwork, Map<string, number>>()

/** Limits one direction. Infinity lifts the limit. */
export function limitLink(network: MemoryNetwork, from: string, to: string, bytesPerSecond: number): void {
  const limits = limitsByNetwork.getOrInsertComputed(network, () => {
    const created = new Map<string, number>()
    network.setShaper((connection, view) => createShaper(connection, view, created))
    return created
  })
  limits.set(`${from} ${to}`, bytesPerSecond)
}

function createShaper(
  connection: MemoryConnection,
  network: NetworkView,
  limits: ReadonlyMap<string, number>,
): ReturnType<CreateShaper> {
  const lines = new Map<string, Line>()
  const limitOf = (from: string, to: string): number =>
    limits.get(`${from} ${to}`) ?? Number.POSITIVE_INFINITY

  function bytesPerSecond(from: string, to: string): number {
    const { relay } = connection.route
    return relay === undefined ? limitOf(from, to) : Math.min(limitOf(from, relay), limitOf(relay, to))
  }

  function sendPiece(line: Line): void {
    const [[name, queue] = []] = line.streams
    const first = queue?.[0]
    if (name === undefined || queue === undefined || first === undefined || !connection.isOpen()) return
    const bytesPerMs = bytesPerSecond(first.transfer.from, first.transfer.to) / 1000
    const bytes = Math.min(first.bytesLeft, Math.ceil(bytesPerMs * pieceMs))
    network.later(bytes / bytesPerMs, () => {
      first.bytesLeft -= bytes
      line.turnBytes += bytes
      if (first.bytesLeft === 0) queue.shift()
      connection.carry({ ...first.transfer, bytes }, first.bytesLeft === 0 ? first.arrive : () => {})
      if (queue.length === 0 || line.turnBytes >= windowBytes) {
        line.turnBytes = 0
        line.streams.delete(name)
        if (queue.length > 0) line.streams.set(name, queue)
      }
      sendPiece(line)
    })
  }

  return {
    waitingBytes: (from, channel) =>
      (lines.get(from)?.streams.get(channel) ?? []).reduce(
        (sum, { bytesLeft }) => sum + bytesLeft,
        connection.waitingBytes(from, channel),
      ),
    carry(transfer, arrive) {
      const { from, to, kind, channel = kind } = transfer
      const line = lines.getOrInsertComputed(from, () => ({
        streams: new Map<string, Waiting[]>(),
        turnBytes: 0,
      }))
      const isIdle = line.streams.size === 0
      if (isIdle && bytesPerSecond(from, to) === Number.POSITIVE_INFINITY)
        return connection.carry(transfer, arrive)
      const queue = line.streams.getOrInsert(channel, [])
      queue.push({ transfer, arrive, bytesLeft: transfer.bytes })
      if (isIdle) sendPiece(line)
    },
  }
}
