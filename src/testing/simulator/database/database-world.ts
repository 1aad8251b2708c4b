// Gives a simulated cluster a database that commits its log, together with its faults and invariants.
import { createMemoryKeyDatabase, createMemoryKeyTables } from '../../../features/erasure/index.ts'
import { createMemoryLogAdmin, uploadDirectory } from '../../../features/log-admin/index.ts'
import { defaultLogTiming } from '../../../log-engine/log-timing.ts'
import { createMemoryLogStore, createMemoryLogTables } from '../../../log-engine/memory/memory-log-store.ts'
import type { KnownKeys } from '../../../store/key-store.ts'
import { createMemoryKeyStore } from '../../../store/memory/memory-key-store.ts'
import { createMemoryStore } from '../../../store/memory/memory-store.ts'
import type { CommitOracle } from '../checks/commit-oracle.ts'
import { fillDirectory } from '../phases/backups.ts'
import { convergenceMsMax, type Phases } from '../phases/phases.ts'
import type { TakenBackup } from '../phases/taken-backup.ts'
import type { SimulationRun } from '../simulation-run.ts'
import type { Fleet } from '../world/fleet.ts'
import type { SimulatedDatabase } from '../world/simulated-node.ts'
import { createDatabaseFaults, type DatabaseFaults } from './database-faults.ts'
import type { DatabasePlan } from './database-plan.ts'
import { createLogWatch, type LogWatch } from './log-watch.ts'
import { createSimulatedConnections } from './simulated-connections.ts'
import { createSimulatedStore, type DatabaseAdapters } from './simulated-store.ts'

const startMsMax = 2000
const haltMsMax = 10_000

export interface DatabaseWorld extends DatabaseFaults {
  /** What the nodes need to use the database. */
  readonly forNodes: SimulatedDatabase
  readonly watch: LogWatch
  isFaulty(): boolean
  /** Whether the key database has this key, or the erasure of its subject. */
  knowsKey(id: string): boolean
  copyKeys(): readonly KnownKeys[]
  /** Uploads the backup into the empty databases, as `restore --store` does. */
  restore(backup: TakenBackup): Promise<void>
  /** Wipes the healed cluster, and waits until the new nodes have converged. Returns false if the plan has no wipes. */
  wipeAgain(): Promise<boolean>
  /** If the plan says so, drops entries that a cache has, and expects a halt. The oracle reports any entry that replaces one. */
  loseCommits(phases: Pick<Phases, 'runUntil'>): Promise<void>
}

export function createDatabaseWorld(
  plan: DatabasePlan,
  run: SimulationRun,
  init: {
    readonly oracle: CommitOracle
    readonly fleet: () => Fleet
    readonly converge: Phases['converge']
    readonly elected: (peerId: string) => void
  },
): DatabaseWorld {
  const { time, trace, violated } = run
  const { oracle, fleet } = init
  const dice = run.init.dice.apart('database')
  const tables = createMemoryLogTables()
  const keyTables = createMemoryKeyTables()
  const hasSubjects = run.init.aggregates.some(({ subject }) => subject !== undefined)
  let hasLostCommits = false
  const watch = createLogWatch({
    tables,
    oracle,
    trace,
    violated,
    elected: init.elected,
    hasLostCommits: () => hasLostCommits,
  })
  const connections = createSimulatedConnections({
    time,
    dice: dice.apart('connections'),
    deadlineMs: plan.deadlineMs,
  })
  const { heartbeatMs, removedBeats } = plan
  const adapters: DatabaseAdapters = plan.isStore
    ? createSimulatedStore(run, { tables, keyTables, connections, watch, dice: dice.apart('driver') })
    : {
        admin: createMemoryLogAdmin(tables),
        keys: createMemoryKeyDatabase(keyTables),
        openKeys: client => connections.connect(createMemoryKeyDatabase(keyTables), client),
        openLog: ({ peerId, storageId, process }) =>
          connections.connect(createMemoryLogStore(tables), {
            peerId,
            process,
            observer: watch.observerOf(storageId),
          }),
        async truncated() {},
      }

  function wipe(): void {
    trace.record('all machines are lost, with their disks')
    const lost = fleet().present()
    watch.rememberRemoved(lost.map(({ disk }) => disk.durable))
    for (const node of lost) fleet().lose(node)
    for (const { role, name } of lost) {
      const node = fleet().addNode(role, dice.chance(0.5) ? name : undefined)
      time.after(dice.between(0, startMsMax), () => fleet().start(node))
    }
  }

  return {
    ...createDatabaseFaults({
      time,
      trace,
      fleet,
      wipe,
      dice: dice.apart('faults'),
      kinds: plan.faults,
      paceMs: plan.paceMs,
      active: connections.faults,
    }),
    watch,
    isFaulty: () => connections.faults.size > 0 || hasLostCommits,
    forNodes: {
      timing: {
        heartbeatMs,
        removedBeats,
        stoppedBeats: Math.min(removedBeats, defaultLogTiming.stoppedBeats),
      },
      openKeys: hasSubjects ? adapters.openKeys : undefined,
      openLog: adapters.openLog,
    },
    knowsKey(id) {
      const known = keyTables.keys.get(id)?.key
      return known !== undefined && (known.key !== null || keyTables.forgotten.has(known.subject))
    },
    copyKeys: () => [
      structuredClone({
        keys: [...keyTables.keys.values()].map(({ key }) => key),
        forgotten: [...keyTables.forgotten.keys()],
      }),
    ],
    async restore(backup) {
      const directory = { store: createMemoryStore(), keys: createMemoryKeyStore() }
      await fillDirectory(directory, backup, { peerId: 'operator', engine: 'database' })
      const databases = {
        admin: adapters.admin,
        keys: hasSubjects ? adapters.keys : undefined,
        clock: {
          now: time.now,
          wallTime: time.now,
          after: time.after,
          soon: (action: () => void) => time.after(0, action),
        },
        createId: () => 'restored keys',
      }
      await uploadDirectory(databases, directory, {
        hasEncryptedEvents: hasSubjects,
        signal: new AbortController().signal,
      })
      for (const [partition, { log, term }] of tables.partitions.entries())
        oracle.committed(partition, log, { term, by: 'the upload' })
    },
    async loseCommits({ runUntil }) {
      if (!plan.faults.includes('lost-commits') || run.isViolated()) return
      const nodes = fleet().present()
      // The nodes keep running through a failover, and are down during a restore.
      const stopped = dice.chance(0.5) ? nodes : []
      for (const node of stopped) node.crash()
      const cached = nodes.flatMap(({ disk }) => disk.durable.recover())
      const { partition, lastIndex } = dice.pick(cached.filter(one => one.lastIndex > 1))
      const kept = Math.max(1, lastIndex - dice.pick([1, 3, 50]))
      trace.record(`the database loses the entries after ${kept}`, { partition })
      hasLostCommits = true
      tables.partitions[partition]?.log.splice(kept)
      await adapters.truncated(partition)
      if (dice.chance(0.5)) tables.currentServer = 'memory/2'
      for (const node of stopped) fleet().start(node)
      const cancel = time.after(haltMsMax, () =>
        violated('the database has lost confirmed entries, and the cluster is not halted', { partition }),
      )
      await runUntil(() => tables.cluster?.halt != null)
      cancel()
    },
    async wipeAgain() {
      if (!plan.faults.includes('wipe') || run.isViolated()) return false
      wipe()
      await init.converge(convergenceMsMax, 'empty nodes take over', () => null)
      return true
    },
  }
}
