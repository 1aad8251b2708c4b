// Planted bugs that only the rules of port-rules.ts find.
import type { PlantedBug } from './planted-bugs.ts'

const small = {
  nodes: 3,
  partitions: 1,
  clients: 1,
  seconds: 5,
  growth: [],
  restores: false,
  reacts: false,
} as const

export const plantedPortBugs: readonly PlantedBug[] = [
  {
    name: 'timer-outlives-its-node',
    what: 'a stop leaves the timer that refreshes the placement records',
    seedsMax: 10,
    world: { ...small, faults: ['restart'] },
    changes: [{ file: 'src/registry/announcer.ts', find: '      cancelRefresh()\n', replace: '' }],
  },
  {
    name: 'retries-without-a-pause',
    what: 'a failed heartbeat is repeated at once',
    seedsMax: 10,
    world: { ...small, engine: 'database', faults: [], databaseFaults: ['refusal'] },
    changes: [
      {
        file: 'src/log-engine/heartbeats.ts',
        find: 'health.failed(error)\n        next()',
        replace: "health.failed(error)\n        if (state === 'beating') beat()\n        else next()",
      },
    ],
  },
]
