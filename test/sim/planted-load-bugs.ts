// Planted bugs in the loads of aggregates that wait for a slow disk.
import type { PlantedBug } from './planted-bugs.ts'

const common = { seedsMax: 60, inWorld: 'loads' } as const
const file = 'src/aggregates/aggregate-actors.ts'

export const loadBugs: readonly PlantedBug[] = [
  {
    ...common,
    name: 'loads-twice',
    what: 'a command does not wait for the load in progress, so its aggregate gets a second actor',
    changes: [{ file, find: 'leadership.loading.set(name, loading)', replace: '' }],
  },
  {
    ...common,
    name: 'load-outlasts-its-leader',
    what: 'a command is decided on a load that began in an earlier leadership',
    changes: [
      { file, find: 'actor === undefined || !isCurrent(leadership)', replace: 'actor === undefined' },
      {
        file: 'src/aggregates/raft-journal.ts',
        find: 'isWanted: () => isLeading',
        replace: 'isWanted: () => true',
      },
    ],
  },
]
