// Planted bugs for the invariants of a cluster whose log is in a database. The fences are statements of the adapter, so
// their bugs are in the memory adapter, and in the adapter for a Store.
import type { PlantedBug } from './planted-bugs.ts'

const adapter = 'src/log-engine/memory/memory-log-store.ts'
const rowAdapter = 'src/log-engine/rows/row-log-store.ts'
const committer = 'src/log-engine/committer.ts'

const small = {
  engine: 'database',
  nodes: 3,
  partitions: 2,
  seconds: 8,
  restores: false,
  ordered: false,
} as const
const late = { ...small, faults: ['pause'], databaseFaults: ['late-statements', 'cut-off'] } as const

export const plantedDatabaseBugs: readonly PlantedBug[] = [
  {
    name: 'entry-after-takeover',
    what: 'a commit compares only the end of the log, and not the term and the leader',
    seedsMax: 50,
    world: { ...small, faults: ['pause'], databaseFaults: ['slow-statements', 'late-statements'] },
    changes: [
      { file: adapter, find: 'fenced({ partition, term, leader })', replace: 'tables.partitions[partition]' },
    ],
  },
  {
    name: 'note-after-takeover',
    what: "a deposed leader overwrites the handlers' checkpoints",
    seedsMax: 50,
    world: { ...late, reacts: true },
    changes: [{ file: adapter, find: 'fenced(fence)', replace: 'tables.partitions[fence.partition]' }],
  },
  {
    name: 'head-without-a-condition',
    what: 'a commit on a Store replaces the head although it has changed since the leader read it',
    seedsMax: 20,
    world: { ...late, engine: 'store' },
    changes: [
      {
        file: rowAdapter,
        find: 'changes.push(change)',
        replace: 'changes.push({ ...change, expected: undefined })',
      },
    ],
  },
  {
    name: 'head-of-another-term',
    what: 'a commit on a Store compares only the end of the log, and not the term and the leader',
    seedsMax: 50,
    world: {
      ...small,
      engine: 'store',
      faults: ['pause'],
      databaseFaults: ['slow-statements', 'late-statements'],
    },
    changes: [{ file: rowAdapter, find: '!holds(head.value, { term, leader })', replace: 'term < 0' }],
  },
  {
    name: 'read-after-takeover',
    what: 'a leader serves the reads of a statement that the database has refused',
    seedsMax: 50,
    world: late,
    changes: [
      {
        file: committer,
        find: 'if (advanced.has(part.append.partition))',
        replace: 'if (advanced.has(part.append.partition) || part.append.entries.length === 0)',
      },
    ],
  },
  {
    name: 'unconfirmed-entry-cached',
    what: 'a leader caches the entries of a statement whose result is unknown',
    seedsMax: 20,
    world: late,
    changes: [
      {
        file: committer,
        find: 'else stepDown(part, `its commit failed',
        replace: 'else committed(part, `its commit failed',
      },
    ],
  },
  {
    name: 'lost-reply-decided-again',
    what: 'a command whose commit got no reply is decided again when it is retried',
    seedsMax: 20,
    world: { ...small, faults: [], databaseFaults: ['lost-replies'] },
    changes: [
      {
        file: 'src/aggregates/command-executor.ts',
        find: 'if (first.length > 0) return replayed(leadership, first, envelope)',
        replace: 'void first',
      },
    ],
  },
  {
    name: 'claim-taken-twice-on-database',
    what: 'an aggregate gets a unique value that was free when it asked, although another one was faster',
    seedsMax: 100,
    world: { ...small, claims: true, clients: 8, faults: [], databaseFaults: ['slow-statements'] },
    changes: [
      { file: 'src/aggregates/claims.ts', find: 'context?.sequence === after', replace: 'after >= 0' },
    ],
  },
  {
    name: 'lost-commits-unnoticed',
    what: 'a running node does not compare its cache with the ends that a heartbeat returns',
    seedsMax: 20,
    world: { ...small, seconds: 2, faults: [], databaseFaults: ['lost-commits'] },
    changes: [{ file: 'src/log-engine/heartbeats.ts', find: 'checkRow(row, confirmed)', replace: '' }],
  },
  {
    name: 'key-only-in-the-cache',
    what: 'a new key is not written to the key database',
    seedsMax: 5,
    world: { ...small, forgets: true, faults: [], databaseFaults: ['wipe'] },
    changes: [
      {
        file: 'src/features/erasure/database/database-exchange.ts',
        find: 'await sync.write(known, merge)',
        replace: 'await merge(known)',
      },
    ],
  },
  {
    name: 'removed-only-in-the-cache',
    what: 'removed events stay in the database, and return after a wipe',
    seedsMax: 10,
    world: { ...small, ends: true, faults: [], databaseFaults: ['wipe'] },
    changes: [
      {
        file: 'src/features/retention/remove-in-log.ts',
        find: 'if (waiting.length > 0) await database.removeEntries(partition, waiting)',
        replace: '',
      },
    ],
  },
]
