// Gives a simulated cluster a database that commits its log, together with its faults and invariants.
import { defaultLogTiming } from '../../../log-engine/log-timing.ts'
import { createMemoryLogStore, createMemoryLogTables } from '../../../log-engine/memory/memory-log-store.ts'
import type { CommitOracle } from '../commit-oracle.ts'
import type { Fleet } from '../fleet.ts'
import { convergenceMsMax, type Phases } from '../phases.ts'
import type { SimulatedDatabase } from '../simulated-node.ts'
import type { SimulationRun } from '../simulation-run.ts'
import { createDatabaseFaults, type DatabaseFaults } from './database-faults.ts'
import type { DatabasePlan } from './database-plan.ts'
import { createLogWatch, type LogWatch } from './log-watch.ts'
import { createSimulatedConnections } from './simulated-connections.ts'

const startMsMax = 2000

export interface DatabaseWorld extends DatabaseFaults {
  /** What the nodes need to use the database. */
  readonly forNodes: SimulatedDatabase
  readonly watch: LogWatch
  /** If the plan has wipes, it wipes the healed cluster once more, and waits until the new nodes have converged. */
  wipeAgain(): Promise<void>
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
  const watch = createLogWatch({ tables, oracle, trace, violated, elected: init.elected })
  const connections = createSimulatedConnections({
    time,
    dice: dice.apart('connections'),
    deadlineMs: plan.deadlineMs,
  })
  const { heartbeatMs, removedBeats } = plan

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
    forNodes: {
      timing: {
        heartbeatMs,
        removedBeats,
        stoppedBeats: Math.min(removedBeats, defaultLogTiming.stoppedBeats),
      },
      openLog: ({ peerId, storageId, process }) =>
        connections.connect(createMemoryLogStore(tables), {
          peerId,
          process,
          observer: watch.observerOf(storageId),
        }),
    },
    async wipeAgain() {
      if (!plan.faults.includes('wipe') || run.isViolated()) return
      wipe()
      await init.converge(convergenceMsMax, 'empty nodes take over', () => null)
    },
  }
}
