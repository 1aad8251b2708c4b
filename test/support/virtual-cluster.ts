// Complete nodes, built by `startNode`, on virtual time: a memory mesh, memory or SQLite disks, and buckets in memory.
// The same seed gives the same run. Definitions must be given in code, and the test body must not wait for real I/O outside of `world.outside`.
import { mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import type { Test } from 'tap'
import type { GlynNode } from '../../src/api/glyn-node.ts'
import { loadKeyCopy } from '../../src/features/archive/keys/read-key-copy.ts'
import { type ArchiveMoment, archiveAsBackup } from '../../src/features/archive/restore/read-archive.ts'
import { fillStore } from '../../src/features/backup/restore-backup.ts'
import type { NodeParts } from '../../src/node/node-parts.ts'
import { createVirtualWorld } from '../../src/testing/cluster/virtual-world.ts'
import { pause, within } from '../../src/time/waiting.ts'
import { isThorough, windDownMs } from '../sim/port-rules.ts'
import { openPackedStore } from '../store/packed-store.ts'
import { forbidRealTimers } from './real-timers.ts'
import { scratchRoot } from './scratch-root.ts'
import { isSecondEngineRun, startInsteadOfRaft } from './second-engine.ts'
import { seed as defaultSeed } from './seed.ts'
import { createVirtualBucket, type VirtualBucket } from './virtual-bucket.ts'
import { createVirtualDatabase, keysStore } from './virtual-database.ts'

export type World = ReturnType<typeof createWorld>['world']

/** Raft's pace for tests that cover days: idle time costs a hundred times less, and an election takes minutes. */
export const slowTiming = { tickMs: 10_000, electionTicks: 10, heartbeatTicks: 1 }

/**
 * Runs the body on virtual time. `SEED=7` replays a failure, whose message names its seed. With `engine: 'database'`,
 * `world.database` commits the log of every node that gets no other `store`.
 */
export async function onVirtualTime(
  t: Test,
  body: (world: World) => Promise<void>,
  { seed = defaultSeed, engine }: { readonly seed?: number; readonly engine?: 'raft' | 'database' } = {},
): Promise<void> {
  const { world, run, close } = createWorld(
    seed,
    engine ?? (isSecondEngineRun() ? 'instead of raft' : 'raft'),
  )
  try {
    await run(body(world))
    if (isThorough) await run(stopAll(world))
  } catch (error) {
    t.comment(world.logs.slice(-30).join('\n'))
    throw new Error(`seed ${seed}: ${String(error)}`, { cause: error })
  } finally {
    if (!t.passing()) t.comment(`Replay this test with SEED=${seed}.`)
    await close()
  }
}

/** Shows the port rules what the features of a test leave behind. A node that the test has paused never stops. */
async function stopAll(world: World): Promise<void> {
  await within(world.clock, 20_000, Promise.all(world.nodes().map(node => node.close())))
  await world.advance(2 * windDownMs)
}

function createWorld(seed: number, engine: 'raft' | 'database' | 'instead of raft') {
  const buckets = new Map<string, VirtualBucket>()
  let folder: string | undefined
  const base = createVirtualWorld({
    seed,
    createPackedStore(storageId, packing) {
      folder ??= mkdtempSync(join(scratchRoot(), 'glyn-virtual-'))
      return { ...openPackedStore(join(folder, `${storageId}.db`), { packing }), storageId }
    },
    openObjectStore: (location, node, clock) => bucket(location).open(node, clock),
  })
  const { clock, diskOf, createClusterId } = base
  const timers = forbidRealTimers(base.driver.fail)

  function bucket(location: string): VirtualBucket {
    const found = buckets.get(location) ?? createVirtualBucket(location)
    buckets.set(location, found)
    return found
  }

  const database = createVirtualDatabase(clock)
  const onDatabase: typeof base.start = (name, options, tuning, replacePorts) =>
    base.start(
      name,
      { store: database.storeFor(name), keysStore, bootstrap: [], ...options },
      tuning,
      database.portsFor(name, replacePorts),
    )
  const start = {
    raft: base.start,
    database: onDatabase,
    'instead of raft': startInsteadOfRaft(base),
  }[engine]

  const world = {
    seed,
    clock,
    random: base.random,
    network: base.network,
    logs: base.logs,
    bucket,
    /** A node that compresses events gets SQLite, because the memory store has no blocks. */
    diskOf,
    nodes: base.nodes,
    start,
    database,
    /** Kills the node, and gives it an empty data directory, with a new peer id. */
    wipe(name: string) {
      base.kill(name)
      base.setDisk(name, undefined)
      base.renewIdentity(name)
    },
    setDisk: base.setDisk,
    /** The inner parts of a running node, for what its API does not show. */
    partsOf(name: string): NodeParts {
      const parts = base.machines.get(name)?.internals?.parts
      if (parts === undefined) throw new Error(`node ${name} is not running`)
      return parts
    },
    /** Waits until every partition has this many voters. */
    untilVoters: (node: GlynNode, count: number) =>
      world.until(
        async () => (await node.status()).partitions.every(({ voters }) => voters.length === count),
        `every partition has ${count} voters`,
      ),
    stop: base.stop,
    kill: base.kill,
    /** The OS process of a running node, which can be paused. */
    processOf(name: string) {
      const machine = base.machines.get(name)
      if (machine === undefined) throw new Error(`node ${name} is not running`)
      return machine.process
    },
    advance: (ms: number) => pause(clock, ms),
    /** Moves every wall clock forward without simulating the time in between. Timers do not fire earlier. */
    turnCalendar: base.time.turnCalendar,
    async until(
      isTrue: () => boolean | Promise<boolean>,
      what: string | (() => string),
      { withinMs = 120_000, everyMs = 250 } = {},
    ) {
      for (const deadline = clock.now() + withinMs; !(await isTrue()); await pause(clock, everyMs))
        if (clock.now() > deadline)
          throw new Error(`not within ${withinMs} ms: ${typeof what === 'string' ? what : what()}`)
    },
    /** Runs real I/O, such as a command line, while virtual time is stopped. */
    async outside<Result>(work: () => Promise<Result>): Promise<Result> {
      const release = base.driver.hold()
      const forbid = timers.allow()
      try {
        return await work()
      } finally {
        forbid()
        release()
      }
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

  async function close(): Promise<void> {
    timers.restore()
    await base.close()
    if (folder !== undefined) rmSync(folder, { recursive: true, force: true })
  }

  return { world, run: base.driver.drive, close }
}
