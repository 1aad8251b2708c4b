// A connection between two peers has one ordered lane per direction and kind of transfer.
import { withBandwidth } from './bandwidth.ts'
import type { MemoryConnection, NetworkView, Route, Transfer } from './network-view.ts'

interface Lane {
  readonly waiting: { readonly dueMs: number; readonly bytes: number; readonly arrive: () => void }[]
  bytes: number
  /** Invariant: no transfer on a lane is due before an earlier one. */
  lastDueMs: number
  isArmed: boolean
}

export function createMemoryConnection(network: NetworkView, route: Route): MemoryConnection {
  const bytesPerSecond = (from: string, to: string): number =>
    route.relay === undefined
      ? network.bytesPerSecond(from, to)
      : Math.min(network.bytesPerSecond(from, route.relay), network.bytesPerSecond(route.relay, to))
  return withBandwidth(createLanes(network, route), { bytesPerSecond, later: network.later })
}

function delayOf(network: NetworkView, transfer: Transfer, relay: string | undefined): number | undefined {
  if (relay === undefined) return network.delayOf(transfer)
  const first = network.delayOf({ ...transfer, to: relay })
  const second = network.delayOf({ ...transfer, from: relay, isRelayed: true })
  return first === undefined || second === undefined ? undefined : first + second
}

function createLanes(network: NetworkView, route: Route): Omit<MemoryConnection, 'receivedBytes'> {
  const { clock } = network
  const lanes = new Map<string, Lane>()
  let open = true

  const arm = (lane: Lane): void => {
    const [first] = lane.waiting
    if (lane.isArmed || first === undefined) return
    lane.isArmed = true
    network.later(first.dueMs - clock.now(), () => {
      lane.isArmed = false
      deliver(lane)
    })
  }
  const deliver = (lane: Lane): void => {
    const count = lane.waiting.length
    for (let done = 0; open && done < count; done += 1) {
      const [first] = lane.waiting
      if (first === undefined || first.dueMs > clock.now()) break
      lane.waiting.shift()
      lane.bytes -= first.bytes
      first.arrive()
    }
    if (open) arm(lane)
  }

  return {
    route,
    isOpen: () => open,
    waitingBytes: (from, channel) => lanes.get(`${from} frame ${channel}`)?.bytes ?? 0,
    carry: (transfer, arrive) => {
      const delayMs = delayOf(network, transfer, route.relay)
      if (!open || delayMs === undefined) return
      const name = `${transfer.from} ${transfer.kind} ${transfer.channel ?? ''}`
      let lane = lanes.get(name)
      if (lane === undefined) {
        lane = { waiting: [], bytes: 0, lastDueMs: 0, isArmed: false }
        lanes.set(name, lane)
      }
      const dueMs = Math.max(lane.lastDueMs, clock.now() + delayMs)
      lane.lastDueMs = dueMs
      lane.bytes += transfer.bytes
      lane.waiting.push({ dueMs, bytes: transfer.bytes, arrive })
      arm(lane)
    },
    close: () => {
      open = false
      lanes.clear()
    },
  }
}
