// Limits the bandwidth of a connection, and counts the bytes that arrive. As with yamux, the streams of one direction
// take turns, so a heartbeat waits behind a whole window of another stream.
import type { MemoryConnection, NetworkView, Transfer } from './network-view.ts'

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
  receivedBytes: number
}

export function withBandwidth(
  connection: Omit<MemoryConnection, 'receivedBytes'>,
  network: Pick<NetworkView, 'bytesPerSecond' | 'later'>,
): MemoryConnection {
  const lines = new Map<string, Line>()

  function carry(line: Line, transfer: Transfer, arrive?: () => void): void {
    connection.carry(transfer, () => {
      line.receivedBytes += transfer.bytes
      arrive?.()
    })
  }

  function sendPiece(line: Line): void {
    const [[name, queue] = []] = line.streams
    const first = queue?.[0]
    if (name === undefined || queue === undefined || first === undefined || !connection.isOpen()) return
    const bytesPerMs = network.bytesPerSecond(first.transfer.from, first.transfer.to) / 1000
    const bytes = Math.min(first.bytesLeft, Math.ceil(bytesPerMs * pieceMs))
    network.later(bytes / bytesPerMs, () => {
      first.bytesLeft -= bytes
      line.turnBytes += bytes
      if (first.bytesLeft === 0) queue.shift()
      carry(line, { ...first.transfer, bytes }, first.bytesLeft === 0 ? first.arrive : undefined)
      if (queue.length === 0 || line.turnBytes >= windowBytes) {
        line.turnBytes = 0
        line.streams.delete(name)
        if (queue.length > 0) line.streams.set(name, queue)
      }
      sendPiece(line)
    })
  }

  return {
    ...connection,
    receivedBytes: from => lines.get(from)?.receivedBytes ?? 0,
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
        receivedBytes: 0,
      }))
      const isIdle = line.streams.size === 0
      if (isIdle && network.bytesPerSecond(from, to) === Number.POSITIVE_INFINITY)
        return carry(line, transfer, arrive)
      const queue = line.streams.getOrInsert(channel, [])
      queue.push({ transfer, arrive, bytesLeft: transfer.bytes })
      if (isIdle) sendPiece(line)
    },
  }
}
