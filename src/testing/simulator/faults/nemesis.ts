// Injects faults one after another, and heals them. Each seed has its own mix of faults.
import type { LocalStore } from '../../../store/store.ts'
import type { Trace } from '../trace.ts'
import type { Dice } from '../world/seeded-random.ts'
import { healthyDisk } from '../world/simulated-disk.ts'
import type { SimulatedNetwork } from '../world/simulated-network.ts'
import type { SimulatedNode } from '../world/simulated-node.ts'
import type { VirtualTime } from '../world/virtual-time.ts'

/** All kinds of faults that the simulator can inject. */
export const faultKinds = [
  'crash',
  /** All nodes crash at once. */
  'power-failure',
  /** A node stops gracefully, as on SIGTERM, and starts again. */
  'restart',
  /** A process freezes, and may still believe that it is the leader when it resumes. */
  'pause',
  'partition',
  'one-way',
  'flapping',
  /** A lagging follower reconnects just before the leader crashes. */
  'left-behind',
  'slow-link',
  /** Requests arrive after their clients have lost the connection. */
  'late-requests',
  /** Gossip messages are lost, delayed, duplicated or reordered. */
  'gossip',
  'slow-disk',
  'failing-disk',
  'full-disk',
  /** The code of an aggregate, a query, a handler or a process manager throws. */
  'plugin',
  'join',
  'leave',
  /** A node is lost with its disk, and another machine replaces it. */
  'lost-disk',
  /** A node restarts on a stale copy of its disk, and must be refused. */
  'older-copy',
  /** The link between two nodes fails, while all other nodes still reach both. */
  'lost-link',
] as const

/** A kind of fault: one of `faultKinds`. */
export type FaultKind = (typeof faultKinds)[number]

export interface NemesisInit {
  readonly time: VirtualTime
  readonly dice: Dice
  readonly trace: Trace
  readonly network: SimulatedNetwork
  /** The current and joining members. */
  readonly nodes: () => readonly SimulatedNode[]
  /** Pass the `name` of another node to replace that node. If omitted, the node gets a new name. */
  readonly addNode: (role: 'full' | 'query', name?: string) => SimulatedNode
  readonly start: (node: SimulatedNode) => void
  /** Destroys the machine permanently, and has its node removed. Returns false instead if it is one of two voters. */
  readonly lose: (node: SimulatedNode) => boolean
  /** Restarts the node on a stale copy of its disk. Returns false if the other nodes could not detect that yet, or need its vote. */
  readonly restartOnStaleCopy: (node: SimulatedNode, copy: LocalStore) => boolean
  readonly nodesMax: number
  readonly setPluginsThrow: (chance: number) => void
  readonly kinds: readonly FaultKind[]
  /** The probability that a node crashes right after its election, which interrupts its first work as leader. */
  readonly crashElected: number
  /** The average time between two faults. */
  readonly paceMs: number
}

export interface Nemesis {
  start(): void
  /** Reports that this node has just been elected in some partition. */
  elected(peerId: string): void
  /** Ends every fault. Lost machines stay lost. */
  heal(): void
}

export function createNemesis(init: NemesisInit): Nemesis {
  const { time, dice, trace, network } = init
  /** This is also true before `start`. */
  let isOver = true
  let isLinkLost = false
  let hasDeparted = false
  let hasJoined = 0

  const up = (): readonly SimulatedNode[] =>
    init.nodes().filter(node => node.state !== 'down' && node.state !== 'failed')
  const leaders = (): readonly SimulatedNode[] =>
    up().filter(({ parts }) =>
      parts?.dataPartitions().some(partition => parts.engine.status(partition)?.role === 'leader'),
    )
  /** Prefers leaders, because their failures exercise the most code. */
  const victim = (): SimulatedNode => {
    const leading = leaders()
    return dice.pick(leading.length > 0 && dice.chance(0.6) ? leading : init.nodes())
  }
  const later = (delayMs: number, action: () => void): void => {
    time.after(delayMs, () => {
      if (!isOver) action()
    })
  }
  const others = (node: SimulatedNode): readonly SimulatedNode[] =>
    init.nodes().filter(other => other !== node)
  const startLater = (node: SimulatedNode, delayMs = dice.between(1, 4000)): void =>
    later(delayMs, () => init.start(node))

  function crash(node: SimulatedNode): void {
    node.crash()
    startLater(node)
  }

  function repair(node: SimulatedNode): void {
    node.disk.health = healthyDisk
    startLater(node, dice.between(50, 1500))
  }

  function breakDisk(failure: 'fails' | 'full'): void {
    const node = victim()
    trace.record(
      failure === 'full' ? `the disk of ${node.peerId} is full` : `the disk of ${node.peerId} fails`,
    )
    node.disk.health = { ...healthyDisk, failure }
    later(dice.between(200, 5000), () => repair(node))
  }

  /** Chooses either some links of one node, or all links between two sets of nodes. */
  function sides(): readonly (readonly [SimulatedNode, SimulatedNode])[] {
    const nodes = init.nodes()
    if (dice.chance(0.6)) {
      const node = victim()
      return others(node)
        .filter(() => dice.chance(0.75))
        .map(other => [node, other] as const)
    }
    const left = nodes.filter(() => dice.chance(0.5))
    return left.flatMap(a => nodes.filter(b => !left.includes(b)).map(b => [a, b] as const))
  }

  const pairs = (list: readonly (readonly [SimulatedNode, SimulatedNode])[], arrow: string): string =>
    list.map(([a, b]) => `${a.peerId}${arrow}${b.peerId}`).join(' ')

  const faults: Readonly<Record<FaultKind, () => void>> = {
    crash: () => crash(victim()),
    'power-failure'() {
      trace.record('the power fails everywhere')
      for (const node of init.nodes()) crash(node)
    },
    restart() {
      const node = victim()
      node.stop()
      const startWhenDown = (): void => {
        if (node.state === 'down' || node.state === 'failed') init.start(node)
        else later(200, startWhenDown)
      }
      later(500, startWhenDown)
    },
    pause() {
      const node = victim()
      node.pause()
      const pauseMs = dice.between(50, dice.chance(0.3) ? 8000 : 2000)
      network.stallRelay(node.peerId, time.now() + pauseMs)
      later(pauseMs, () => node.resume())
    },
    partition() {
      const links = sides()
      if (links.length === 0) return
      trace.record(`the network is cut: ${pairs(links, '|')}`)
      const cut = (): void => {
        for (const [a, b] of links) network.cut(a.peerId, b.peerId)
      }
      const isSilent = dice.chance(0.5)
      if (isSilent) {
        // Packets are dropped silently, and both ends notice the dead link only later.
        for (const [a, b] of links) {
          network.swallow(a.peerId, b.peerId)
          network.swallow(b.peerId, a.peerId)
        }
        if (dice.chance(0.7)) later(dice.between(500, 3000), cut)
      } else cut()
      later(dice.between(3000, 6000), () => healLinks(links))
    },
    'one-way'() {
      const links = sides().map(([a, b]) => (dice.chance(0.5) ? ([a, b] as const) : ([b, a] as const)))
      if (links.length === 0) return
      const durationMs = dice.between(200, 5000)
      const isStalled = dice.chance(0.5)
      trace.record(`${isStalled ? 'stalled' : 'lost'} one way: ${pairs(links, '>')}`)
      for (const [from, to] of links) {
        if (isStalled) network.stall(from.peerId, to.peerId, time.now() + durationMs)
        else network.swallow(from.peerId, to.peerId)
      }
      later(durationMs, () => healLinks(links))
    },
    flapping() {
      const node = victim()
      trace.record(`the links of ${node.peerId} flap`)
      for (let round = 0, atMs = 0; round < 8; round += 1, atMs += dice.between(20, 400)) {
        later(atMs, () => {
          for (const other of others(node)) if (dice.chance(0.7)) network.reset(node.peerId, other.peerId)
        })
      }
    },
    'left-behind'() {
      const [node] = init.nodes().filter(one => !leaders().includes(one))
      if (node === undefined) return
      const links = others(node).map(other => [node, other] as const)
      trace.record(`${node.peerId} is made to lag`)
      for (const [a, b] of links) network.cut(a.peerId, b.peerId)
      later(dice.between(300, 3000), () => {
        healLinks(links)
        // The leader crashes before the follower has caught up, so another replica has to supply the missing entries.
        later(dice.between(0, 200), () => {
          for (const leader of leaders()) if (leader !== node && dice.chance(0.7)) crash(leader)
        })
      })
    },
    'slow-link'() {
      const links = sides()
      const extraMs = dice.pick([5, 30, 200, 800])
      trace.record(`slow by ${extraMs} ms: ${pairs(links, '>')}`)
      for (const [a, b] of links) {
        network.slow(a.peerId, b.peerId, extraMs)
        if (dice.chance(0.5)) network.slow(b.peerId, a.peerId, extraMs)
      }
      later(dice.between(500, 5000), () => {
        for (const [a, b] of links) {
          network.slow(a.peerId, b.peerId, 0)
          network.slow(b.peerId, a.peerId, 0)
        }
      })
    },
    'late-requests'() {
      network.requestDelayMsMax = dice.pick([1000, 10_000])
      trace.record(
        `client connections are lost, and their requests arrive up to ${network.requestDelayMsMax} ms late`,
      )
      later(dice.between(500, 5000), () => {
        network.requestDelayMsMax = 0
      })
    },
    gossip() {
      network.gossipLoss = dice.pick([0.1, 0.5, 1])
      network.gossipDelayMsMax = dice.pick([0, 50, 2000])
      trace.record(
        `gossip: ${network.gossipLoss * 100} % are lost, and the rest arrives up to ${network.gossipDelayMsMax} ms late`,
      )
      later(dice.between(500, 5000), () => {
        network.gossipLoss = 0
        network.gossipDelayMsMax = 0
      })
    },
    'slow-disk'() {
      const node = victim()
      const syncMsMax = dice.pick([20, 200, 2000])
      trace.record(`the disk of ${node.peerId} takes up to ${syncMsMax} ms`)
      node.disk.health = { ...node.disk.health, syncMsMin: syncMsMax / 4, syncMsMax }
      later(dice.between(500, 5000), () => {
        node.disk.health = {
          ...node.disk.health,
          syncMsMin: healthyDisk.syncMsMin,
          syncMsMax: healthyDisk.syncMsMax,
        }
      })
    },
    'failing-disk': () => breakDisk('fails'),
    'full-disk': () => breakDisk('full'),
    plugin() {
      trace.record('application code throws at random')
      init.setPluginsThrow(dice.pick([0.05, 0.3]))
      later(dice.between(500, 4000), () => init.setPluginsThrow(0))
    },
    join() {
      if (hasJoined >= 2 || init.nodes().length >= init.nodesMax) return
      hasJoined += 1
      init.start(init.addNode(dice.chance(0.3) ? 'query' : 'full'))
    },
    leave() {
      if (hasDeparted) return
      hasDeparted = true
      const node = victim()
      trace.record(`${node.peerId} is asked to leave`)
      node
        .call(({ api }) => api.leave())
        .catch((error: unknown) => trace.record(`${node.peerId} leaves later or never: ${String(error)}`))
    },
    'lost-disk'() {
      // Data that only one disk holds is lost with that disk, so at most one machine departs per seed.
      if (hasDeparted) return
      const node = victim()
      hasDeparted = init.lose(node)
      if (!hasDeparted) return
      const name = dice.apart('names').chance(0.5) ? [node.peerId] : []
      later(dice.between(100, 3000), () => init.start(init.addNode('full', ...name)))
    },
    'older-copy'() {
      const node = victim()
      const copy = node.disk.copy()
      const restartOnStaleCopy = (): void => {
        if (hasDeparted || node.isGone) return
        hasDeparted = init.restartOnStaleCopy(node, copy)
        if (hasDeparted) later(dice.between(100, 3000), () => init.start(init.addNode('full')))
        else later(200, restartOnStaleCopy)
      }
      later(dice.between(200, 3000), restartOnStaleCopy)
    },
    'lost-link': loseLink,
  }

  /** Disconnects two nodes that all others still reach. Only one such link is lost at a time. */
  function loseLink(): void {
    const [a, b] = [victim(), dice.pick(init.nodes())]
    if (isLinkLost || a === b || init.nodes().length < 3) return
    isLinkLost = true
    const link = [[a, b]] as const
    const isSilent = dice.chance(0.5)
    trace.record(`the link ${pairs(link, isSilent ? '>' : '|')} is lost`)
    // One direction is blocked first. Both ends then notice the silence, and cannot reconnect.
    if (isSilent) network.swallow(a.peerId, b.peerId)
    later(isSilent ? dice.between(500, 7000) : 0, () => network.cut(a.peerId, b.peerId))
    later(dice.between(8000, 20_000), () => {
      healLinks(link)
      isLinkLost = false
    })
  }

  function healLinks(links: readonly (readonly [SimulatedNode, SimulatedNode])[]): void {
    trace.record(`healed: ${pairs(links, '-')}`)
    for (const [a, b] of links) network.heal(a.peerId, b.peerId)
  }

  function injectFault(): void {
    if (isOver || init.kinds.length === 0) return
    faults[dice.pick(init.kinds)]()
    // Faults sometimes come in bursts.
    time.after(dice.chance(0.25) ? dice.between(0, 60) : dice.between(0, 2 * init.paceMs), injectFault)
  }

  return {
    start() {
      isOver = false
      injectFault()
    },
    elected(peerId) {
      const node = init.nodes().find(one => one.peerId === peerId)
      if (isOver || node === undefined || !dice.chance(init.crashElected)) return
      later(dice.pick([0, 1, 5, 30]) * dice.random(), () => crash(node))
    },
    heal() {
      isOver = true
      network.gossipLoss = 0
      network.gossipDelayMsMax = 0
      network.requestDelayMsMax = 0
      init.setPluginsThrow(0)
      const nodes = init.nodes()
      for (const a of nodes) for (const b of nodes) if (a.peerId < b.peerId) network.heal(a.peerId, b.peerId)
      for (const node of nodes) {
        node.disk.health = healthyDisk
        node.resume()
        init.start(node)
      }
    },
  }
}
