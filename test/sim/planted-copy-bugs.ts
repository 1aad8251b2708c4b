// Planted bugs in the bulk copy of entries.
import type { PlantedBug } from './planted-bugs.ts'

const common = { seedsMax: 60, inWorld: 'copies' } as const

export const copyBugs: readonly PlantedBug[] = [
  {
    ...common,
    name: 'copies-uncommitted-entries',
    what: 'a member sends entries in bulk that it has written, but that are not committed',
    changes: [
      {
        file: 'src/replication/history-calls.ts',
        find: 'Math.min(status.commitIndex, status.durableIndex)',
        replace: 'status.durableIndex',
      },
    ],
  },
  {
    ...common,
    name: 'copies-onto-a-deposed-leader',
    what: 'entries are appended in bulk to a log that ends with entries of a deposed leader',
    changes: [
      {
        file: 'src/store/sent-entries.ts',
        find: 'if (local.index > 0 && previousTerm !== local.term) return null',
        replace: '',
      },
      {
        file: 'src/store/sent-entries.ts',
        find: 'if (Buffer.compare(hashEntry(previousHash, entry), hash) !== 0)',
        replace: 'if (position > 0 && Buffer.compare(hashEntry(previousHash, entry), hash) !== 0)',
      },
    ],
  },
  {
    ...common,
    name: 'copies-without-members',
    what: 'a replica ignores the configurations among the entries that it copies in bulk',
    changes: [{ file: 'src/store/sent-entries.ts', find: "if (kind === 'config')", replace: 'if (false)' }],
  },
  {
    ...common,
    name: 'copies-before-the-write',
    what: 'a replica counts copied entries as its own before they are durable',
    changes: [
      { file: 'src/store/sent-entries.ts', find: 'await store.write(', replace: 'void store.write(' },
    ],
  },
]
