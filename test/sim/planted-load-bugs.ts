// Planted bugs in the loads of aggregates that wait for a slow disk.
import type { PlantedBug } from './planted-bugs.ts'

const common = { seedsMax: 20, inWorld: 'loads' } as const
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
    what: 'the callers of a load that ends after its leadership are not sent to the new leader',
    changes: [
      {
        file,
        find: 'if (actor === undefined || !isCurrent(leadership)) throw notLeader(partition)',
        replace: '',
      },
    ],
  },
]
