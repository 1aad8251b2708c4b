// The nodes of a simulated cluster. A supervisor restarts nodes that have exited, and an operator removes lost ones.
import { peerIdOf } from '../../../core/partitions/replica-id.ts'
import { isStaleDirectory } from '../../../replication/stale-directory.ts'
import type { LocalStore } from '../../../store/store.ts'
import type { NemesisInit } from '../faults/nemesis.ts'
import type { Dice } from './seeded-random.ts'
import {
  createSimulatedNode,
  type RunningNode,
  type SimulatedNode,
  type SimulatedWorld,
} from './simulated-node.ts'

const operatorDelayMs = 20_000
const removeAgainMs = 500
const olderCopyStarts = 3
const olderCopyAgainMs = 500

export interface Fleet extends Pick<NemesisInit, 'addNode' | 'start' | 'lose' | 'restartOnStaleCopy'> {
  /** Every node that has ever existed, except for `copies`. */
  readonly nodes: readonly SimulatedNode[]
  /** The nodes that run on a stale copy of another node's disk. */
  readonly copies: readonly SimulatedNode[]
  /** The current and joining members. */
  present(): readonly SimulatedNode[]
  ready(): readonly SimulatedNode[]
  /** The peer ids of the nodes that are permanently gone. */
  gone(): readonly string[]
  /** Makes the node start with `--expect <count>`. */
  expectOthers(node: SimulatedNode, count: number): void
  restartFailed(): void
}

export function createFleet(init: {
  readonly world: SimulatedWorld
  readonly dice: Dice
  /** The prefix of all node names. */
  readonly prefix: string
}): Fleet {
  const { world, dice } = init
  const { time, trace } = world
  const nodes: SimulatedNode[] = []
  const copies: SimulatedNode[] = []
  const lost = new Set<SimulatedNode>()
  const expected = new Map<SimulatedNode, number>()

  const present = (): readonly SimulatedNode[] => nodes.filter(node => !lost.has(node) && !node.isGone)
  const ready = (): readonly SimulatedNode[] => present().filter(node => node.running !== undefined)

  function start(node: SimulatedNode): void {
    if (lost.has(node)) return
    const contacts = present().filter(other => other !== node)
    const addresses = contacts.map(({ peerId }) => `/memory/${peerId}`)
    const count = expected.get(node)
    if (count !== undefined) node.start(addresses, count)
    else node.start(node === nodes[0] ? [] : addresses)
  }

  /** Polls the member list as an operator would, and removes the lost node whenever it is listed. */
  function removeLost(node: SimulatedNode): void {
    const { peerId } = node
    const pollLater = (): void => void time.after(removeAgainMs, () => removeLost(node))
    const lists = (running: RunningNode): boolean => {
      const known = running.parts.state().nodes.get(peerId)
      return known !== undefined && known.state !== 'removed'
    }
    const by = ready().find(({ running }) => running !== undefined && lists(running))
    if (by === undefined) {
      pollLater()
      return
    }
    by.call(({ api }) => api.removeMember(peerId)).then(
      () => {
        trace.record(`${peerId} is removed from the cluster`)
        pollLater()
      },
      (error: unknown) => {
        trace.record(`${peerId} cannot be removed yet: ${String(error)}`)
        pollLater()
      },
    )
  }

  /** A move passes through two voters if the third is down. Losing either of them would then require `recover`. */
  const isOneOfTwoVoters = ({ peerId }: SimulatedNode): boolean =>
    present().some(({ disk, parts }) =>
      disk.durable.recover().some(({ partition, configurations }) =>
        // A configuration takes effect before it is durable, and a crash can undo it.
        [configurations.at(-1), parts?.engine.status(partition)]
          .map(latest => latest?.configuration.voters.map(peerIdOf))
          .some(voters => voters?.length === 2 && voters.includes(peerId)),
      ),
    )

  /** A stale cache is as good as a fresh one, so the node must continue as a member. */
  function restartOnStaleCache(node: SimulatedNode, content: LocalStore): boolean {
    if (lost.has(node)) return false
    const { peerId, role, name } = node
    trace.record(`${peerId} restarts with a stale copy of its cache`)
    node.crash()
    lost.add(node)
    const restarted = createSimulatedNode(
      { ...world, dice: world.dice.apart('stale cache') },
      { peerId, role, name, content },
    )
    nodes[nodes.indexOf(node)] = restarted
    start(restarted)
    return true
  }

  return {
    nodes,
    copies,
    present,
    ready,
    gone: () =>
      nodes.flatMap(node => [...node.formerPeerIds, ...(lost.has(node) || node.isGone ? [node.peerId] : [])]),
    expectOthers: (node, count) => void expected.set(node, count),
    start,
    addNode(role, name) {
      const peerId = `${init.prefix}-${nodes.length + 1}`
      const node = createSimulatedNode(world, { peerId, role, name: name ?? peerId })
      nodes.push(node)
      return node
    },
    restartFailed() {
      for (const node of present()) if (node.state === 'down' || node.state === 'failed') start(node)
    },
    lose(node) {
      if (world.database === undefined && isOneOfTwoVoters(node)) return false
      trace.record(`${node.peerId} is lost, with its disk`)
      node.crash()
      lost.add(node)
      // The members remove a node whose heartbeats have stopped.
      if (world.database !== undefined) return true
      // With the delay, another node may replace the lost one before the operator notices.
      time.after(dice.apart('operator').pick([0, operatorDelayMs]), () => removeLost(node))
      return true
    },
    /**
     * Restarts the node several times on a stale copy of its disk, as a supervisor would. The cluster must refuse it.
     * Returns false until every other member knows of progress that the copy lacks, because staleness cannot be
     * detected before that.
     */
    restartOnStaleCopy(node: SimulatedNode, copy: LocalStore): boolean {
      if (world.database !== undefined) return restartOnStaleCache(node, copy)
      const { peerId, role } = node
      const others = present().filter(other => other !== node)
      const isKnown = others.every(({ peerId: witness, disk }) =>
        isStaleDirectory({ peerId, store: copy }, { peerId: witness, store: disk.durable }),
      )
      if (others.length < 2 || !isKnown || isOneOfTwoVoters(node)) return false
      trace.record(`${peerId} restarts with a stale copy of its disk`)
      node.crash()
      lost.add(node)
      const olderCopy = { content: copy, knownTo: new Set(others.map(other => other.peerId)) }
      const older = createSimulatedNode({ ...world, queriesOf: () => [] }, { peerId, role, olderCopy })
      copies.push(older)
      let startsLeft = olderCopyStarts
      const startAgain = (): void => {
        if (older.state === 'down' || older.state === 'failed') {
          startsLeft -= 1
          older.start(others.map(other => `/memory/${other.peerId}`))
        }
        if (startsLeft > 0) time.after(olderCopyAgainMs, startAgain)
        else removeLost(node)
      }
      startAgain()
      return true
    },
  }
}
