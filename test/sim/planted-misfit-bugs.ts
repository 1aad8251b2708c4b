// Planted bugs in the rule that no code receives a misfit, and in the release gate.
import type { PlantedBug } from './planted-bugs.ts'

const common = { seedsMax: 5, inWorld: 'releases' } as const

export const misfitBugs: readonly PlantedBug[] = [
  {
    ...common,
    name: 'stored-data-not-validated',
    what: 'an event that lacks a field of its schema counts as fitting',
    changes: [
      {
        file: 'src/core/events/fit-event.ts',
        find: 'if (field === undefined) continue',
        replace: "if (field?.fault !== 'other-type') continue",
      },
    ],
  },
  {
    ...common,
    name: 'query-receives-misfit',
    what: 'a query receives a misfit as it is stored',
    changes: [
      {
        file: 'src/readers/query/thread/event-groups.ts',
        find: 'if (why !== undefined) throw new Error(why)',
        replace: '',
      },
    ],
  },
  {
    ...common,
    name: 'correlate-receives-misfit',
    what: 'a process manager looks for the instance of a misfit',
    changes: [
      {
        file: 'src/readers/process/process-reactions.ts',
        find: 'if (row.misfit !== undefined) return undefined',
        replace: '',
      },
    ],
  },
  {
    ...common,
    name: 'refused-release-is-ready',
    what: 'a refused file counts as loaded, so the rollout continues',
    changes: [{ file: 'src/node/start-state.ts', find: 'releaseGate.unloadedFiles()', replace: '0' }],
  },
]
