// The network between the nodes. Each transfer has a random delay, and links can slow down, stall in one or both
// directions, break and recover. A stream preserves order while it is open. Data in flight on a broken link is lost.
import type { Clock } from '../../../core/clock.ts'
import { createMemoryNetwork, type MemoryNetwork, type Transfer } from '../../../mesh/memory/memory-mesh.ts'
import type { Dice } from './seeded-random.ts'
import type { VirtualTime } from './virtual-time.ts'

/** The longest delay of a transfer on a healthy link. */
export const linkMsMax = 1.5

export interface SimulatedNetwork {
  readonly mesh: MemoryNetwork
  /** The probability that a gossip message or a record is lost. */
  gossipLoss: number
  gossipDelayMsMax: number
  /** The maximum delay of the client requests that arrive late. */
  requestDelayMsMax: number
  /** Whether the bandwidth of any link is limited. */
  isLimited: boolean
  /** The partitions whose replicas cannot reach each other. */
  readonly silent: Set<number>
  /** Adds a delay to every transfer in this direction. A delay of 0 ends the fault. */
  slow(from: string, to: string, extraMs: number): void
  /** Holds back transfers in this direction until `untilMs`. Nothing is lost, and neither end notices. */
  stall(from: string, to: string, untilMs: number): void
  /** Holds back what this node relays until `untilMs`. */
  stallRelay(peerId: string, untilMs: number): void
  /** Silently drops transfers in this direction. Healing resets the connection. */
  swallow(from: string, to: string): void
  /** Breaks the link so that both ends notice. They cannot reconnect until it is healed. */
  cut(a: string, b: string): void
  /** Breaks the connection, and allows an immediate reconnect. */
  reset(a: string, b: string): void
  /** Ends all faults between the two nodes. */
  heal(a: string, b: string): void
  isWhole(a: string, b: string): boolean
  /** When the connection between the two nodes was last reset, which `isWhole` does not show. */
  resetAtMs(a: string, b: string): number
  /** Whether transfers in this direction are direct, and neither lost nor delayed. */
  isFast(from: string, to: string): boolean
  gossipDelaysMs(): readonly number[]
  requestDelayMs(): number
}

export function createSimulatedNetwork(init: {
  readonly time: VirtualTime
  readonly dice: Dice
}): SimulatedNetwork {
  const { time, dice } = init
  const clock: Clock = {
    now: time.now,
    wallTime: time.now,
    after: time.after,
    soon: action => time.after(0, action),
  }
  const slowed = new Map<string, number>()
  const stalled = new Map<string, number>()
  const stalledRelays = new Map<string, number>()
  const swallowed = new Set<string>()
  const cuts = new Set<string>()
  const resets = new Map<string, number>()
  const fate = (transfer: Transfer): number | 'lost' => {
    const way = `${transfer.from}>${transfer.to}`
    const { kind } = transfer
    if ((kind === 'gossip' || kind === 'record') && dice.chance(network.gossipLoss)) return 'lost'
    const relayedAtMs = transfer.isRelayed === true ? (stalledRelays.get(transfer.from) ?? 0) : 0
    const waitMs = Math.max(0, Math.max(stalled.get(way) ?? 0, relayedAtMs) - time.now())
    // A dial would time out on a stalled link.
    if (kind === 'dial' && (waitMs > 0 || stalled.has(`${transfer.to}>${transfer.from}`))) {
      if (waitMs > 0 || (stalled.get(`${transfer.to}>${transfer.from}`) ?? 0) > time.now()) return 'lost'
    }
    return waitMs + (slowed.get(way) ?? 0) + dice.between(0.1, linkMsMax)
  }
  const mesh = createMemoryNetwork({ clock, random: dice.random, fate })

  const network: SimulatedNetwork = {
    mesh,
    gossipLoss: 0,
    gossipDelayMsMax: 0,
    requestDelayMsMax: 0,
    isLimited: false,
    silent: new Set(),
    slow(from, to, extraMs) {
      if (extraMs === 0) slowed.delete(`${from}>${to}`)
      else slowed.set(`${from}>${to}`, extraMs)
    },
    stall(from, to, untilMs) {
      stalled.set(`${from}>${to}`, untilMs)
    },
    stallRelay: (peerId, untilMs) => void stalledRelays.set(peerId, untilMs),
    swallow(from, to) {
      swallowed.add(`${from}>${to}`)
      mesh.mute(from, to)
    },
    cut(a, b) {
      cuts.add(pairOf(a, b))
      mesh.cut(a, b)
    },
    reset(a, b) {
      if (cuts.has(pairOf(a, b))) return
      resets.set(pairOf(a, b), time.now())
      mesh.cut(a, b)
      mesh.heal(a, b)
      // `mesh.heal` also unmutes the link, so it has to be muted again.
      for (const [from, to] of [
        [a, b],
        [b, a],
      ] as const)
        if (swallowed.has(`${from}>${to}`)) mesh.mute(from, to)
    },
    heal(a, b) {
      const isMute = swallowed.delete(`${a}>${b}`) || swallowed.delete(`${b}>${a}`)
      swallowed.delete(`${b}>${a}`)
      cuts.delete(pairOf(a, b))
      for (const way of [`${a}>${b}`, `${b}>${a}`]) {
        slowed.delete(way)
        stalled.delete(way)
      }
      // A stream that has lost data cannot continue.
      if (isMute) mesh.cut(a, b)
      mesh.heal(a, b)
    },
    isWhole: (a, b) =>
      (mesh.mayDial(a, b) || mesh.mayDial(b, a)) &&
      !cuts.has(pairOf(a, b)) &&
      !swallowed.has(`${a}>${b}`) &&
      !swallowed.has(`${b}>${a}`),
    resetAtMs: (a, b) => resets.get(pairOf(a, b)) ?? Number.NEGATIVE_INFINITY,
    isFast: (from, to) =>
      network.isWhole(from, to) &&
      !network.isLimited &&
      !slowed.has(`${from}>${to}`) &&
      (stalled.get(`${from}>${to}`) ?? 0) <= time.now(),
    gossipDelaysMs() {
      if (network.gossipDelayMsMax === 0) return onceAtOnce
      const delayMs = dice.between(0, network.gossipDelayMsMax)
      return dice.chance(0.1) ? [delayMs, delayMs + dice.between(0, network.gossipDelayMsMax)] : [delayMs]
    },
    requestDelayMs: () =>
      network.requestDelayMsMax > 0 && dice.chance(0.3) ? dice.between(0, network.requestDelayMsMax) : 0,
  }
  return network
}

const onceAtOnce = [0]
const pairOf = (a: string, b: string): string => (a < b ? `${a} ${b}` : `${b} ${a}`)
