// Complete nodes, built by `startNode`, on virtual time: a memory mesh, memory or SQLite disks, and buckets in memory.
// The same seed gives the same run. Definitions must be given in code, and the test body must not wait for real I/O outside of `world.outside`.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Test } from 'tap'
import { v4 as uuidv4, v7 as uuidv7 } from 'uuid'
import type { GlynNode } from '../../src/api/glyn-node.ts'
import { type ArchiveMoment, archiveAsBackup } from '../../src/backup/archive/read-archive.ts'
import { loadKeyCopy } from '../../src/backup/keys/read-key-copy.ts'
import { fillStore } from '../../src/backup/restore-backup.ts'
import type { Log } from '../../src/core/log.ts'
import { createMemoryNetwork } from '../../src/mesh/memory/memory-mesh.ts'
import type { DataDirectory } from '../../src/platform/data-directory.ts'
import type { NodeOptions } from '../../src/runtime/node-options.ts'
import type { NodePorts } from '../../src/runtime/node-ports.ts'
import type { HistoryPace } from '../../src/runtime/old-history.ts'
import { startNode } from '../../src/runtime/start-node.ts'
import type { KeyStore } from '../../src/store/key-store.ts'
import { createMemoryKeyStore } from '../../src/store/memory/memory-key-store.ts'
import { createMemoryStore } from '../../src/store/memory/memory-store.ts'
import type { PackingOptions } from '../../src/store/sqlite/packer.ts'
import type { LocalStore } from '../../src/store/store.ts'
import { seededRandom } from '../../src/testing/simulator/seeded-random.ts'
import {
  createSimulatedProcess,
  type SimulatedProcess,
} from '../../src/testing/simulator/simulated-process.ts'
import { createVirtualTime } from '../../src/testing/simulator/virtual-time.ts'
import { pause } from '../../src/time/waiting.ts'
import { openPackedStore } from '../store/packed-store.ts'
import { createVirtualBucket, type VirtualBucket } from './virtual-bucket.ts'

export type World = ReturnType<typeof createWorld>['world']

/** Raft's pace for tests that cover days: idle time costs a hundred times less, and an election takes minutes. */
export const slowTiming = { tickMs: 10_000, electionTicks: 10, heartbeatTicks: 1 }

/** Runs the body on virtual time. `SEED=7` replays a failure, whose message names its seed. */
export async function onVirtualTime(
  t: Test,
  body: (world: World) => Promise<void>,
  { seed = Number(process.env['SEED'] ?? 1) } = {},
): Promise<void> {
  const { world, run, close } = createWorld(seed)
  try {
    await run(body(world))
  } catch (error) {
    t.comment(world.logs.slice(-30).join('\n'))
    throw new Error(`seed ${seed}: ${String(error)}`, { cause: error })
  } finally {
    if (!t.passing()) t.comment(`Replay this test with SEED=${seed}.`)
    await close()
  }
}

function createWorld(seed: number) {
  const time = createVirtualTime()
  const random = seededRandom(seed)
  const randomBytes = (count: number) => Uint8Array.from({ length: count }, () => Math.floor(256 * random()))
  const failure = Promise.withResolvers<never>()
  const spawn = () =>
    createSimulatedProcess({
      time,
      rate: 1,
      wallTimeMs: () => Date.UTC(2026, 0, 1),
      onUncaught: failure.reject,
    })
  const { clock } = spawn()
  const network = createMemoryNetwork({ clock, random, fate: () => 1 + 4 * random() })
  const buckets = new Map<string, VirtualBucket>()
  const disks = new Map<string, { readonly store: LocalStore; readonly keys: KeyStore }>()
  const running = new Map<string, { readonly process: SimulatedProcess; node?: GlynNode }>()
  const logs: string[] = []
  const createClusterId = () => uuidv7({ msecs: clock.wallTime(), random: randomBytes(16) })
  let folder: string | undefined
  let realWork: Promise<unknown> | undefined

  /** A node that compresses events gets SQLite, because the memory store has no blocks. */
  function diskOf(name: string, packing?: PackingOptions) {
    const known = disks.get(name)
    if (known !== undefined) return known
    const storageId = uuidv4({ random: randomBytes(16) })
    if (packing !== undefined) folder ??= mkdtempSync(join(tmpdir(), 'glyn-virtual-'))
    const store =
      packing === undefined
        ? createMemoryStore({ storageId })
        : { ...openPackedStore(join(folder ?? '', `${storageId}.db`), { packing }), storageId }
    const disk = { store, keys: createMemoryKeyStore() }
    disks.set(name, disk)
    return disk
  }

  function bucket(location: string): VirtualBucket {
    const found = buckets.get(location) ?? createVirtualBucket(location)
    buckets.set(location, found)
    return found
  }

  function portsOf(name: string, process: SimulatedProcess): NodePorts {
    return {
      clock: process.clock,
      random,
      createClusterId,
      createCommandId: () => uuidv7(),
      createSubjectKey: (subject, aggregate) => ({
        id: Buffer.from(randomBytes(16)).toString('base64url'),
        subject,
        aggregate,
        key: randomBytes(32),
      }),
      async openDirectory({ packing }) {
        const identity = { peerId: name } as DataDirectory['identity']
        const nothing = async () => {}
        return {
          ...diskOf(name, packing),
          path: null,
          databasePath: null,
          identity,
          keep: nothing,
          close: nothing,
        }
      },
      parseContactAddress: address => address,
      async startMesh({ options }) {
        const mesh = network.createMesh({ peerId: name, scope: options.scope })
        await mesh.start()
        return mesh
      },
      openObjectStore: async location => bucket(location).open(name, process.clock),
    }
  }

  function logOf(name: string): Log {
    const at = (level: string) => (fields: object, message: string) =>
      void logs.push(`${Math.round(time.now())} ${name} ${level} ${message} ${JSON.stringify(fields)}`)
    return { debug() {}, info: at('info'), warn: at('warn'), error: at('error') }
  }

  const world = {
    seed,
    clock,
    random,
    network,
    /** The log lines of all nodes: `<ms> <node> <level> <message> <fields>`. */
    logs,
    bucket,
    diskOf,
    nodes: () => [...running.values()].flatMap(({ node }) => node ?? []),
    /** The name is also the peer id. A new node joins the running ones, and a node that ran before finds its disk again. */
    async start(name: string, options: Partial<NodeOptions> = {}, pace: HistoryPace = {}): Promise<GlynNode> {
      const bootstrap = disks.has(name) ? [] : (world.nodes()[0]?.addresses() ?? [])
      const entry: { process: SimulatedProcess; node?: GlynNode } = { process: spawn() }
      running.set(name, entry)
      const defaults = { topic: 'test', partitions: 2, log: logOf(name), onFatal: failure.reject }
      const all = { ...defaults, name, dataDirectory: name, bootstrap, ...options }
      entry.node = await startNode(all, pace, portsOf(name, entry.process))
      return entry.node
    },
    /** Waits until every partition has this many voters. */
    untilVoters: (node: GlynNode, count: number) =>
      world.until(
        async () => (await node.status()).partitions.every(({ voters }) => voters.length === count),
        `every partition has ${count} voters`,
      ),
    /** Stops the node as SIGTERM does. */
    async stop(name: string) {
      await running.get(name)?.node?.close()
      world.kill(name)
    },
    /** Stops the node as SIGKILL does. Its disk stays. */
    kill(name: string) {
      running.get(name)?.process.kill()
      running.delete(name)
      network.crash(name)
    },
    advance: (ms: number) => pause(clock, ms),
    /** Moves every wall clock forward without simulating the time in between. Timers do not fire earlier. */
    turnCalendar: time.turnCalendar,
    async until(
      isTrue: () => boolean | Promise<boolean>,
      what: string,
      { withinMs = 120_000, everyMs = 250 } = {},
    ) {
      for (const deadline = clock.now() + withinMs; !(await isTrue()); await pause(clock, everyMs))
        if (clock.now() > deadline) throw new Error(`not within ${withinMs} ms: ${what}`)
    },
    /** Runs real I/O, such as a command line, while virtual time is stopped. */
    async outside<Result>(work: () => Promise<Result>): Promise<Result> {
      const result = work()
      realWork = result.catch(() => undefined)
      return await result
    },
    /** Fills the disk of a new node from an archive, as `glyn-node restore` does. */
    async restore(name: string, from: { archive: string; keys?: string } & Partial<ArchiveMoment>) {
      const { signal } = new AbortController()
      const { store, keys } = diskOf(name)
      const source = archiveAsBackup(bucket(from.archive).open(name, clock), { atMs: null, signal, ...from })
      const own = { store, peerId: name, clusterId: createClusterId(), timeMs: clock.wallTime(), signal }
      const summary = await fillStore(source, from.archive, own)
      if (from.keys === undefined) return summary
      await loadKeyCopy(bucket(from.keys).open(name, clock), {
        cluster: summary.cluster.clusterId,
        into: keys,
        signal,
      })
      return summary
    },
  }

  async function run(body: Promise<void>): Promise<void> {
    let isOver = false
    const result = Promise.race([body, failure.promise]).finally(() => {
      isOver = true
    })
    result.catch(() => undefined)
    while (!isOver) {
      await time.run(() => isOver || realWork !== undefined)
      const work = realWork
      realWork = undefined
      await work
      await new Promise(resolve => setImmediate(resolve))
    }
    await result
  }

  async function close(): Promise<void> {
    for (const name of [...running.keys()]) world.kill(name)
    for (const { store } of disks.values()) await store.close()
    if (folder !== undefined) rmSync(folder, { recursive: true, force: true })
  }

  return { world, run, close }
}
