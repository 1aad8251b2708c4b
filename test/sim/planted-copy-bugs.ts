// Planted bugs in the bulk copy of entries.
import type { PlantedBug } from './planted-bugs.ts'

const common = { seedsMax: 60, inWorld: 'copies' } as const

export const copyBugs: readonly PlantedBug[] = [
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
        find: 'findChainBreak({ index: local.index, hash: previousHash }, entries)',
        replace: 'findChainBreak(first, entries.slice(1))',
      },
    ],
  },
  {
    ...common,
    name: 'copy-keeps-writes-suspended',
    what: 'a replica does not resume its own writes after a chunk that did not continue its log',
    changes: [
      {
        file: 'src/replication/bulk-copies.ts',
        find: 'guard(() => raft.tookCommitted(end))',
        replace: 'if (end !== null) guard(() => raft.tookCommitted(end))',
      },
    ],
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
