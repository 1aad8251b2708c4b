// A connection between two peers has one ordered lane per direction and kind of transfer.
import type { CreateShaper, MemoryConnection, NetworkView, Route, Transfer } from './network-view.ts'

interface Lane {
  readonly waiting: { readonly dueMs: number; readonly transfer: Transfer; readonly arrive: () => void }[]
  bytes: number
  /** Invariant: no transfer on a lane is due before an earlier one. */
  lastDueMs: number
  isArmed: boolean
}

export function createMemoryConnection(network: NetworkView, route: Route): MemoryConnection {
  const lanes = createLanes(network, route)
  let shaper: ReturnType<CreateShaper> | undefined
  return {
    ...lanes,
    waitingBytes: (from, channel) => (shaper ?? lanes).waitingBytes(from, channel),
    carry(transfer, arrive) {
      shaper ??= network.createShaper?.(lanes, network)
      const first = shaper ?? lanes
      first.carry(transfer, arrive)
    },
  }
}

function delayOf(network: NetworkView, transfer: Transfer, relay: string | undefined): number | undefined {
  if (relay === undefined) return network.delayOf(transfer)
  const first = network.delayOf({ ...transfer, to: relay })
  const second = network.delayOf({ ...transfer, from: relay, isRelayed: true })
  return first === undefined || second === undefined ? undefined : first + second
}

function createLanes(network: NetworkView, route: Route): MemoryConnection {
  const { clock } = network
  const lanes = new Map<string, Lane>()
  const received = new Map<string, number>()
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
      const { from, bytes } = first.transfer
      lane.bytes -= bytes
      received.set(from, (received.get(from) ?? 0) + bytes)
      first.arrive()
    }
    if (open) arm(lane)
  }

  return {
    route,
    isOpen: () => open,
    waitingBytes: (from, channel) => lanes.get(`${from} frame ${channel}`)?.bytes ?? 0,
    receivedBytes: from => received.get(from) ?? 0,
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
      lane.waiting.push({ dueMs, transfer, arrive })
      arm(lane)
    },
    close: () => {
      open = false
      lanes.clear()
    },
  }
}
