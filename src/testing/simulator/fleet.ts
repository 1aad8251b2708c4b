// The nodes of a simulated cluster, and who looks after them: a supervisor starts what has ended, and somebody removes what is lost.
import { isStaleDirectory } from '../../replication/stale-directory.ts'
import type { LocalStore } from '../../store/store.ts'
import type { NemesisInit } from './nemesis.ts'
import type { Dice } from './seeded-random.ts'
import {
  createSimulatedNode,
  type RunningNode,
  type SimulatedNode,
  type SimulatedWorld,
} from './simulated-node.ts'

const lookAfterMs = 20_000
const removeAgainMs = 500
const olderCopyStarts = 3
const olderCopyAgainMs = 500

export interface Fleet extends Pick<NemesisInit, 'addNode' | 'start' | 'lose' | 'putBack'> {
  /** All that there ever were, but for copies. */
  readonly nodes: readonly SimulatedNode[]
  /** Nodes that run on older copies of the disks of others. */
  readonly copies: readonly SimulatedNode[]
  /** Those that belong to the cluster, or will. */
  present(): readonly SimulatedNode[]
  ready(): readonly SimulatedNode[]
  /** Peer ids of those that are gone for ever. */
  gone(): readonly string[]
  /** It expects so many with which it forms the cluster: see `--expect`. */
  expectOthers(node: SimulatedNode, count: number): void
  restartFailed(): void
}

export function createFleet(init: {
  readonly world: SimulatedWorld
  readonly dice: Dice
  /** Names of nodes begin so. */
  readonly prefix: string
}): Fleet {
  const { world, dice } = init
  const { time, story } = world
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

  /** As a person does who looks at the members now and then: what is lost and still listed is removed. */
  function removeLost(node: SimulatedNode): void {
    const { peerId } = node
    const again = (): void => void time.after(removeAgainMs, () => removeLost(node))
    const lists = (running: RunningNode): boolean => {
      const known = running.parts.state().nodes.get(peerId)
      return known !== undefined && known.state !== 'removed'
    }
    const by = ready().find(({ running }) => running !== undefined && lists(running))
    if (by === undefined) {
      again()
      return
    }
    by.call(({ api }) => api.removeMember(peerId)).then(
      () => {
        story.tell(`${peerId} is removed from the cluster`)
        again()
      },
      (error: unknown) => {
        story.tell(`${peerId} cannot be removed yet: ${String(error)}`)
        again()
      },
    )
  }

  return {
    nodes,
    copies,
    present,
    ready,
    gone: () => nodes.filter(node => lost.has(node) || node.isGone).map(({ peerId }) => peerId),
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
      node.crash()
      lost.add(node)
      // Another one may take its place before somebody looks.
      time.after(dice.apart('operator').pick([0, lookAfterMs]), () => removeLost(node))
    },
    /**
     * The node comes back with an older copy of its disk, again and again as a supervisor starts it, and must be refused. Not
     * before everyone has heard of its disk what the copy lacks: what nobody else knows, nobody can tell.
     */
    putBack(node: SimulatedNode, copy: LocalStore): boolean {
      const { peerId, role } = node
      const others = present().filter(other => other !== node)
      const isKnown = others.every(({ peerId: witness, disk }) =>
        isStaleDirectory({ peerId, store: copy }, { peerId: witness, store: disk.durable }),
      )
      if (others.length < 2 || !isKnown) return false
      story.tell(`${peerId} comes back with an older copy of its disk`)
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
