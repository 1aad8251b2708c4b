// Planted bugs that let a read model show a part of a command.
import type { PlantedBug } from './planted-bugs.ts'

const common = { seedsMax: 5, inWorld: 'commands' } as const

const keepsEarlierEntries = {
  file: 'src/readers/query/thread/apply-batch.ts',
  find: 'batch.commands?.get(group.lastIndex)',
  replace: 'batch.commands?.get(0)',
}

export const commandBugs: readonly PlantedBug[] = [
  {
    ...common,
    name: 'half-before-a-failure',
    what: 'a query commits the entries of a command that precede the one that fails',
    changes: [keepsEarlierEntries],
  },
  {
    ...common,
    name: 'half-before-a-failure-in-database',
    what: 'with the log in a database, a query commits the entries of a command that precede the one that fails',
    world: { engine: 'database' },
    changes: [keepsEarlierEntries],
  },
  {
    ...common,
    name: 'projection-page-cuts-command',
    what: 'a page of a projection ends within a command that exceeds its size',
    changes: [{ file: 'src/client/projection/run-projection.ts', find: 'wholeCommands: true,', replace: '' }],
  },
]
