// An in-process network of meshes. It controls which peers exist, which can reach each other, and the delay or loss of
// each transfer.
import type { Clock, Random } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import type { Mesh } from '../mesh.ts'
import { stoppableMesh } from '../stoppable-mesh.ts'
import { createMemoryNode } from './memory-node.ts'
import type { CreateDialling, CreateShaper, Fate, MemoryNode, NetworkView, Transfer } from './network-view.ts'

export type { Fate, Transfer }

export interface MemoryNetworkInit {
  readonly clock: Clock
  /** The source of jitter for redials. Defaults to a constant 0.5. */
  readonly random?: Random
  /**
   * Decides the delay or loss of every transfer that no cut blocks. By default, everything arrives in the next turn.
   */
  readonly fate?: (transfer: Transfer) => Fate
}

export interface MemoryMeshInit {
  /** Defaults to `peer-1`, `peer-2`, and so on. */
  readonly peerId?: string
  /** Meshes of different scopes never connect. Defaults to `default`. */
  readonly scope?: string
  /** A client cannot be dialled and stores no records. Defaults to `node`. */
  readonly mode?: 'node' | 'client'
}

export interface Nat {
  readonly site: string
  readonly isForwarded?: boolean
}

export interface MemoryNetwork {
  /** Creates a mesh. Starting it throws INVALID_ARGUMENT if a mesh with the same peer id is running. */
  createMesh(init?: MemoryMeshInit): Mesh
  /** Breaks the connection between two peers, which both notice, and prevents new ones until `heal`. */
  cut(a: string, b: string): void
  /** Silently drops everything that `from` sends to `to`. The connection stays open. */
  mute(from: string, to: string): void
  /** Undoes `cut` and `mute` between the two peers, in both directions. */
  heal(a: string, b: string): void
  /**
   * Sets how the meshes that are created from now on dial. By default, they redial at once and use no relays, so a cut
   * separates two peers.
   */
  setDialling(create: CreateDialling | undefined): void
  /**
   * Puts a peer behind the NAT router of a site. Only peers of that site can dial it, unless its port is forwarded. Null
   * makes it public again. Open connections stay.
   */
  hide(peerId: string, nat: Nat | null): void
  /** Gives a peer cluster secrets. It dials with all of them, and accepts the first. Open connections stay. */
  setSecrets(peerId: string, secrets: readonly string[]): void
  /** Whether NAT lets a dial through. */
  mayDial(from: string, to: string): boolean
  /** Adds a stage to all connections, including the open ones. Call it at most once. */
  setShaper(create: CreateShaper): void
  /** Stops a mesh like a killed process: its peers see the connections break, and it does nothing more. */
  crash(peerId: string): void
  setFate(fate: (transfer: Transfer) => Fate): void
}

export function createMemoryNetwork(init: MemoryNetworkInit): MemoryNetwork {
  const { clock, random = () => 0.5 } = init
  let fate = init.fate ?? (() => 0)
  const running = new Map<string, MemoryNode>()
  const cuts = new Set<string>()
  const muted = new Set<string>()
  const nats = new Map<string, Nat>()
  const secrets = new Map<string, readonly string[]>()
  const secretsOf = (peerId: string): readonly string[] => secrets.get(peerId) ?? ['']
  let created = 0

  function mayDial(from: string, to: string): boolean {
    const nat = nats.get(to)
    return nat === undefined || nat.isForwarded === true || nat.site === nats.get(from)?.site
  }

  const view: NetworkView = {
    clock,
    random,
    createDialling: undefined,
    createShaper: undefined,
    find: peerId => running.get(peerId),
    acceptsSecret: (from, to) => secretsOf(from).some(secret => secret === secretsOf(to)[0]),
    isCut: (a, b) => cuts.has(pairOf(a, b)),
    delayOf: transfer => {
      if (cuts.has(pairOf(transfer.from, transfer.to))) return undefined
      if (muted.has(directionOf(transfer.from, transfer.to))) return undefined
      if (transfer.kind === 'dial' && !mayDial(transfer.from, transfer.to)) return undefined
      const decided = fate(transfer)
      return decided === 'lost' ? undefined : decided
    },
    later: (delayMs, action) => (delayMs > 0 ? clock.after(delayMs, action) : clock.soon(action)),
    secretOf: peerId => `the key of ${peerId}`,
    join: node => {
      if (running.has(node.peerId)) {
        throw new GlynError(
          'INVALID_ARGUMENT',
          `a mesh of peer ${node.peerId} is already running on this network`,
        )
      }
      running.set(node.peerId, node)
    },
    leave: node => {
      if (running.get(node.peerId) === node) running.delete(node.peerId)
    },
  }

  return {
    createMesh: ({ peerId, scope = 'default', mode = 'node' } = {}) => {
      created += 1
      return stoppableMesh(
        createMemoryNode({ network: view, peerId: peerId ?? `peer-${created}`, scope, mode }).mesh,
      )
    },
    cut: (a, b) => {
      cuts.add(pairOf(a, b))
      const node = running.get(a)
      if (node?.connectionTo(b)?.route.relay === undefined) node?.disconnect(b)
    },
    mute: (from, to) => {
      muted.add(directionOf(from, to))
    },
    heal: (a, b) => {
      cuts.delete(pairOf(a, b))
      muted.delete(directionOf(a, b))
      muted.delete(directionOf(b, a))
    },
    hide: (peerId, nat) => void (nat === null ? nats.delete(peerId) : nats.set(peerId, nat)),
    setSecrets: (peerId, list) => void secrets.set(peerId, list),
    mayDial,
    setDialling: create => {
      view.createDialling = create
    },
    setShaper: create => {
      view.createShaper = create
    },
    crash: peerId => running.get(peerId)?.halt(),
    setFate: next => {
      fate = next
    },
  }
}

const pairOf = (a: string, b: string): string => (a < b ? `${a} ${b}` : `${b} ${a}`)
const directionOf = (from: string, to: string): string => `${from} ${to}`
