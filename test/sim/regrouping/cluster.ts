// One cluster of a seed, from its restore until the next one replaces it.
import { isGlynError } from '../../../src/core/errors.ts'
import { fillStore } from '../../../src/features/backup/restore-backup.ts'
import { uploadDirectory } from '../../../src/features/log-admin/index.ts'
import { createRegrouping, memorySpool } from '../../../src/features/regroup/index.ts'
import type { NodePorts } from '../../../src/node/node-ports.ts'
import type { NodeTuning } from '../../../src/node/node-tuning.ts'
import type { NodeOptions } from '../../../src/options/node-options.ts'
import type { KnownKeys } from '../../../src/store/key-store.ts'
import type { VirtualWorld } from '../../../src/testing/cluster/virtual-world.ts'
import type { Trace } from '../../../src/testing/simulator/trace.ts'
import type { Dice } from '../../../src/testing/simulator/world/seeded-random.ts'
import { exportKeys } from '../../../src/testing/simulator/world/simulated-keys.ts'
import { pause, within } from '../../../src/time/waiting.ts'
import { createVirtualDatabase, keysStore } from '../../support/virtual-database.ts'
import { createVirtualStore } from '../../support/virtual-store.ts'

export interface Layout {
  readonly grouped: true | string | undefined
  readonly partitions: number
}

export interface Run {
  readonly world: VirtualWorld
  readonly dice: Dice
  readonly trace: Trace
  /** Ends the seed. */
  violated(text: string): void
}

export interface Backup {
  readonly bytes: readonly Uint8Array[]
  readonly keys: readonly KnownKeys[]
}

export interface ClusterPlan {
  readonly name: string
  readonly layout: Layout
  readonly nodes: number
  readonly engine: 'raft' | 'database' | 'store'
  readonly tuning?: NodeTuning
  /** With a database, a node that is silent for this many heartbeats is removed. By default, it stays a member. */
  readonly removedBeats?: number
  /** Called when a node that was down serves again. */
  onReturn?(node: string): Promise<void>
  /** These two are called for each start of a node. */
  applicationOn(node: string): Partial<NodeOptions>
  portsOf?(node: string, ports: NodePorts): Partial<NodePorts>
}

export type Cluster = ReturnType<typeof createCluster>

/** A killed node never answers. */
const answerMsMax = 20_000

export function createCluster({ world, dice, trace, violated }: Run, plan: ClusterPlan) {
  const { clock } = world
  const { layout, tuning = {}, removedBeats = Number.POSITIVE_INFINITY } = plan
  const logTiming = { removedBeats, stoppedBeats: removedBeats }
  const names = Array.from({ length: plan.nodes }, (_, at) => `${plan.name}-${at + 1}`)
  const database =
    plan.engine === 'raft'
      ? undefined
      : { database: createVirtualDatabase, store: createVirtualStore }[plan.engine](clock)
  const running = () => names.filter(name => world.machines.get(name)?.node !== undefined)
  let isEnded = false

  function start(name: string): Promise<unknown> {
    const options = plan.applicationOn(name)
    const ownPorts = (ports: NodePorts) => ({ ...plan.portsOf?.(name, ports) })
    if (database === undefined) return world.start(name, options, tuning, ownPorts)
    const own = { ...options, store: database.storeFor(name), keysStore, bootstrap: [] }
    const databasePorts = database.portsFor(name)
    return world.start(name, own, { ...tuning, limits: { ...tuning.limits, logTiming } }, all => ({
      ...databasePorts(all),
      ...ownPorts(all),
    }))
  }

  /** Kills a running node, and starts it again after this time. */
  function takeDown(name: string, downMs: number): void {
    trace.record(`${name} crashes`)
    world.kill(name)
    clock.after(downMs, () => {
      if (isEnded) return
      start(name)
        .then(() => plan.onReturn?.(name))
        .catch(error => violated(`${name} does not return: ${error}`))
    })
  }

  return {
    layout,
    running,
    takeDown,
    names,
    /** Fills the first node's disk, or the database. With `regroups`, it returns the report. */
    async restore(backup: Backup, { regroups }: { readonly regroups: boolean }) {
      const peerId = database === undefined ? names[0] : `${plan.name}-upload`
      const disk = world.diskOf(peerId)
      for (const known of backup.keys) await disk.keys.join(known)
      const { aggregates, partitions } = plan.applicationOn(peerId)
      const regrouping = regroups
        ? createRegrouping({
            aggregates,
            partitions,
            spool: memorySpool,
            keys: disk.keys,
            async onProgress() {},
          })
        : undefined
      const { signal } = new AbortController()
      async function* source() {
        yield* backup.bytes
      }
      await fillStore(source(), 'the backup', {
        store: disk.store,
        peerId,
        clusterId: world.createClusterId(),
        timeMs: clock.wallTime(),
        signal,
        regrouping,
        ...(database !== undefined && { engine: 'database' }),
      })
      if (database !== undefined) {
        const databases = { ...database.forOperator(), clock, createId: () => `keys of ${plan.name}` }
        await uploadDirectory(databases, disk, { hasEncryptedEvents: true, signal })
      }
      return regrouping?.report()
    },
    async start(): Promise<void> {
      for (const name of names) await start(name)
    },
    /** Kills a node, or all of them, and starts them again soon. */
    crash(): void {
      const all = running()
      if (isEnded || all.length === 0) return
      for (const name of dice.chance(0.2) ? all : [dice.pick(all)]) takeDown(name, dice.between(10, 2000))
    },
    end(): void {
      isEnded = true
      for (const name of names) world.kill(name)
    },
    /** Calls the node `on`, or a random one. Returns undefined if the call is worth repeating. */
    async attempt<Result>(
      action: (node) => Promise<Result>,
      on?: string,
    ): Promise<{ result: Result } | undefined> {
      const all = running().filter(name => name === (on ?? name))
      if (all.length === 0) return undefined
      const name = dice.pick(all)
      const machine = world.machines.get(name)
      const answer = action(machine.node).then(
        result => ({ result }),
        error => {
          if (isGlynError(error) && error.retryable) return undefined
          throw error
        },
      )
      for (const endMs = clock.now() + answerMsMax; world.machines.get(name) === machine;) {
        const outcome = await within(
          clock,
          500,
          answer.then(one => [one]),
        )
        if (outcome !== undefined) return outcome[0]
        if (clock.now() > endMs) break
      }
      return undefined
    },
    /** Repeats a call until it succeeds. */
    async call<Result>(action: (node) => Promise<Result>, on?: string): Promise<Result> {
      for (; ; await pause(clock, dice.between(10, 500))) {
        const answer = await this.attempt(action, on)
        if (answer !== undefined) return answer.result
      }
    },
    async backup(): Promise<Backup> {
      const bytes = await this.call(node => Array.fromAsync(node.backup()))
      return { bytes, keys: names.map(name => exportKeys(world.diskOf(name).keys)) }
    },
    /** Returns the highest term in which one of these nodes leads the partition, or 0. */
    termOf(partition: number, among: readonly string[] = names): number {
      const statuses = among.map(name => world.machines.get(name)?.internals?.parts.engine.status(partition))
      return Math.max(0, ...statuses.flatMap(status => (status?.role === 'leader' ? status.term : [])))
    },
  }
}
