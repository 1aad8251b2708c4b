// The environment of complete nodes on virtual time: a clock, a network and disks in memory, and randomness from one seed.
// `createTestCluster` and this project's own tests both start their nodes here, through `startNode`.

import type { GlynNode } from '../../api/glyn-node.ts'
import { readClusterSettings } from '../../cluster/node-settings.ts'
import { unsafeCode } from '../../core/aggregate/personal-in-id.ts'
import type { Clock, Random, Sleeper, TimeSkips } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import type { Log } from '../../core/log.ts'
import type { ObjectStore } from '../../features/archive/index.ts'
import { createMemoryNetwork, type MemoryNetwork } from '../../mesh/memory/memory-mesh.ts'
import type { NodeInternals, NodePorts } from '../../node/node-ports.ts'
import type { NodeTuning } from '../../node/node-tuning.ts'
import type { NodeOptions } from '../../options/node-options.ts'
import type { DataDirectory } from '../../platform/data-directory.ts'
import { closableKeyStore, closableStore } from '../../store/closable-stores.ts'
import type { KeyStore } from '../../store/key-store.ts'
import { createMemoryKeyStore } from '../../store/memory/memory-key-store.ts'
import { createMemoryStore } from '../../store/memory/memory-store.ts'
import type { PackingOptions } from '../../store/sqlite/blocks/packer.ts'
import type { LocalStore } from '../../store/store.ts'
import { skippingClock } from '../../time/skipping-clock.ts'
import { seededUuidV4 } from '../simulator/world/seeded-ids.ts'
import { createSeededPorts } from '../simulator/world/seeded-ports.ts'
import { seededRandom } from '../simulator/world/seeded-random.ts'
import { createSimulatedProcess, type SimulatedProcess } from '../simulator/world/simulated-process.ts'
import { virtualNodes } from '../simulator/world/virtual-start.ts'
import { createVirtualTime, type VirtualTime } from '../simulator/world/virtual-time.ts'
import { createTimeDriver, type TimeDriver } from './time-driver.ts'

export interface VirtualWorldInit {
  readonly seed: number
  /** The wall time at the start. Defaults to the beginning of 2026. */
  readonly startTimeMs?: number | undefined
  /** See {@link TimeSkips}. */
  readonly hasExactRetries?: boolean
  readonly onLog?: (node: string, fields: object, message: string) => void
  /** Creates the store of a node that compresses events, which the memory store cannot do. */
  readonly createPackedStore?: (storageId: string, packing: PackingOptions) => LocalStore
  readonly openObjectStore?: (location: string, node: string, clock: Clock) => ObjectStore
}

export interface Disk {
  readonly store: LocalStore
  readonly keys: KeyStore
}

/** One run of a node, from its start until it is stopped or killed. */
export interface Machine {
  readonly process: SimulatedProcess
  readonly sleepers: Set<Sleeper>
  /** Undefined while the node is starting. */
  node?: GlynNode
  /** Undefined while the node is starting. */
  internals?: NodeInternals
}

/** Returns the ports that replace some of the virtual ones, for example to inject a fault. */
export type ReplacePorts = (ports: NodePorts) => Partial<NodePorts>

export interface VirtualWorld {
  readonly time: VirtualTime
  readonly driver: TimeDriver
  /** The clock of the test and the network. It belongs to no node. */
  readonly clock: Clock
  /** Like `clock`, but skipped time counts for its timers. */
  readonly skippingClock: Clock
  /** The timers of `skippingClock`. */
  readonly sleepers: ReadonlySet<Sleeper>
  readonly random: Random
  readonly network: MemoryNetwork
  /** The log lines of all nodes: `<ms> <node> <level> <message> <fields>`. */
  readonly logs: string[]
  readonly machines: ReadonlyMap<string, Machine>
  createClusterId(): string
  diskOf(name: string, packing?: PackingOptions): Disk
  /** Unlike `diskOf`, it creates no disk. */
  findDisk(name: string): Disk | undefined
  /** Replaces the disk of a node that is not running. Undefined gives it an empty one. */
  setDisk(name: string, disk: Disk | undefined): void
  /** Gives a node that is not running a new peer id, as an empty data directory or a removal from the cluster does. */
  renewIdentity(name: string): void
  /** The nodes that have started and are still running. */
  nodes(): GlynNode[]
  /** The name is also the first peer id. A new node joins the running ones, and a node that ran before finds its disk again. */
  start(
    name: string,
    options?: Partial<NodeOptions>,
    tuning?: NodeTuning,
    replacePorts?: ReplacePorts,
  ): Promise<GlynNode>
  /** Stops the node as SIGTERM does. */
  stop(name: string): Promise<void>
  /** Stops the node as SIGKILL does. Its disk stays. */
  kill(name: string): void
  hasMessagesInFlight(): boolean
  /** Skips idle time on all clocks. See {@link TimeSkips}. */
  skip(ms: number): void
  /** The virtual time since the start, including skipped time. */
  elapsedMs(): number
  /** Kills all nodes and closes their disks. */
  close(): Promise<void>
}

/** When there are more log lines, the older half is dropped. */
const logLinesMax = 200_000

/** Returns a store with the same methods, except that `close` leaves the original open. */
const viewOf = <Store extends object>(store: Store): Store =>
  new Proxy(store, { get: (_, name) => (name === 'close' ? async () => {} : Reflect.get(store, name)) })

export function createVirtualWorld(init: VirtualWorldInit): VirtualWorld {
  const { seed, startTimeMs = Date.UTC(2026, 0, 1) } = init
  const time = createVirtualTime()
  const driver = createTimeDriver(time)
  const random = seededRandom(seed)
  const disks = new Map<string, Disk>()
  /** The peer ids that differ from the name of their node. */
  const peerIds = new Map<string, string>()
  let renewals = 0
  const machines = new Map<string, Machine>()
  const sleepers = new Set<Sleeper>()
  const logs: string[] = []
  let skippedMs = 0
  let lastArrivalMs = Number.NEGATIVE_INFINITY

  const spawn = (): SimulatedProcess =>
    createSimulatedProcess({ time, rate: 1, wallTimeMs: () => startTimeMs, onUncaught: driver.fail })
  const { clock } = spawn()
  const elapsedMs = (): number => time.now() + skippedMs
  const seeded = createSeededPorts({ clock, random, idRandom: seededRandom(seed + 1) })
  const { createClusterId } = seeded
  const nodes = (): GlynNode[] => [...machines.values()].flatMap(({ node }) => node ?? [])
  const network = createMemoryNetwork({
    clock,
    random,
    fate() {
      const delayMs = 1 + 4 * random()
      lastArrivalMs = Math.max(lastArrivalMs, time.now() + delayMs)
      return delayMs
    },
  })

  const peerIdOf = (name: string): string => peerIds.get(name) ?? name

  function renewIdentity(name: string): void {
    renewals += 1
    peerIds.set(name, `${name}.${renewals}`)
  }

  function diskOf(name: string, packing?: PackingOptions): Disk {
    return disks.getOrInsertComputed(name, () => {
      const storageId = seededUuidV4(random)
      const packed = packing === undefined ? undefined : init.createPackedStore?.(storageId, packing)
      return { store: packed ?? createMemoryStore({ storageId }), keys: createMemoryKeyStore() }
    })
  }

  const skipsOf = (registered: Set<Sleeper>): TimeSkips => ({
    totalMs: () => skippedMs,
    hasExactRetries: init.hasExactRetries === true,
    register(sleeper) {
      registered.add(sleeper)
      return () => void registered.delete(sleeper)
    },
  })

  function portsOf(name: string, machine: Machine): NodePorts {
    return {
      clock: { ...machine.process.clock, skips: skipsOf(machine.sleepers) },
      ...seeded,
      claimSecret: `seed ${seed}`,
      async openDirectory({ packing, renewsIdentity }) {
        if (renewsIdentity) renewIdentity(name)
        // Only the libp2p mesh needs the private key.
        const identity = { peerId: peerIdOf(name) } as DataDirectory['identity']
        const nothing = async (): Promise<void> => {}
        // The disk outlives its node, so only this node's view of it closes.
        const disk = diskOf(name, packing)
        const store = closableStore(viewOf(disk.store))
        const keys = closableKeyStore(viewOf(disk.keys), `of ${name}`)
        const close = (): Promise<void> => keys.close().then(store.close)
        return { path: null, databasePath: null, keep: nothing, store, keys, identity, close }
      },
      async startMesh({ options }) {
        const mesh = network.createMesh({ peerId: peerIdOf(name), scope: options.scope })
        await mesh.start()
        return mesh
      },
      async openObjectStore(location) {
        if (init.openObjectStore !== undefined)
          return init.openObjectStore(location, name, machine.process.clock)
        throw new GlynError('INVALID_ARGUMENT', `cannot open ${location}: a test cluster has no object store`)
      },
      onStarted(internals) {
        machine.internals = internals
      },
    }
  }

  function logOf(name: string): Log {
    const at = (level: string) => (fields: object, message: string) => {
      init.onLog?.(name, fields, message)
      if ('code' in fields && fields.code === unsafeCode) process.emitWarning(message, { code: unsafeCode })
      if (logs.length >= logLinesMax) logs.splice(0, logLinesMax / 2)
      logs.push(`${Math.round(elapsedMs())} ${name} ${level} ${message} ${JSON.stringify(fields)}`)
    }
    return { debug() {}, info: at('info'), warn: at('warn'), error: at('error') }
  }

  function kill(name: string): void {
    machines.get(name)?.process.kill()
    machines.delete(name)
    network.crash(peerIdOf(name))
  }

  return {
    time,
    driver,
    clock,
    skippingClock: skippingClock({ ...clock, skips: skipsOf(sleepers) }),
    sleepers,
    random,
    network,
    logs,
    machines,
    createClusterId,
    diskOf,
    findDisk: name => disks.get(name),
    setDisk(name, disk) {
      if (disk === undefined) disks.delete(name)
      else disks.set(name, disk)
    },
    renewIdentity,
    nodes,
    async start(name, options = {}, tuning = {}, replacePorts = () => ({})) {
      const disk = disks.get(name)
      const isMember = disk !== undefined && readClusterSettings(disk.store) !== undefined
      const bootstrap = isMember ? [] : (nodes()[0]?.addresses() ?? [])
      const machine: Machine = { process: spawn(), sleepers: new Set() }
      machines.set(name, machine)
      const defaults = { topic: 'test', partitions: 2, log: logOf(name), onFatal: driver.fail }
      const all = { ...defaults, name, dataDirectory: name, bootstrap, ...options }
      const ports = portsOf(name, machine)
      const world = { time, violated: (text: string) => driver.fail(new Error(text)) }
      machine.node = await virtualNodes.start(world, all, tuning, { ...ports, ...replacePorts(ports) })
      return machine.node
    },
    async stop(name) {
      await machines.get(name)?.node?.close()
      kill(name)
    },
    kill,
    hasMessagesInFlight: () => time.now() <= lastArrivalMs,
    skip(ms) {
      skippedMs += ms
      time.turnCalendar(ms)
    },
    elapsedMs,
    async close() {
      for (const name of [...machines.keys()]) kill(name)
      for (const { store } of disks.values()) await store.close()
    },
  }
}
