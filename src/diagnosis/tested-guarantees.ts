// Lists the documented guarantees that have no health check. A test requires that every page of the manual is covered here
// or by a health check.
import type { Guarantee } from '../api/health-check.ts'

/** A guarantee that only tests can verify, because a running node cannot detect a violation. */
export interface TestedGuarantee extends Guarantee {
  /** The test files that would fail. */
  readonly tests: readonly string[]
}

/** The guarantees that a running node cannot monitor, each with the tests that verify it. */
export const testedGuarantees: readonly TestedGuarantee[] = [
  {
    name: 'one-history',
    holds: 'Sequences of an aggregate are 1..n without gaps, and commands are linearizable',
    promisedIn: ['G2', 'guarantees.md', 'aggregates.md'],
    tests: ['test/sim/seeds.test.ts', 'test/raft/random-cluster.test.ts', 'test/chaos/check-history.test.ts'],
  },
  {
    name: 'one-outcome',
    holds: 'A retried command gets the outcome of its first attempt',
    promisedIn: ['G3', 'commands.md'],
    tests: ['test/sim/seeds.test.ts', 'test/aggregates/kept-outcome.test.ts'],
  },
  {
    name: 'exactly-once',
    holds: 'A query counts each event once, and a process takes each step once, even across crashes',
    promisedIn: ['G4', 'queries.md', 'reactions.md'],
    tests: [
      'test/readers/query/crash-at-every-step.system.ts',
      'test/e2e/query-kill.edge.ts',
      'test/sim/reactions.long.ts',
    ],
  },
  {
    name: 'projections',
    holds: "A projection counts each event once in the user's database, and notices a restored cluster",
    promisedIn: ['projections.md'],
    tests: [
      'test/features/projections/project.test.ts',
      'test/features/projections/lost-history.test.ts',
      'test/features/projections/lost-checkpoint.test.ts',
      'test/edge/projection.edge.ts',
      'test/sim/projections.long.ts',
    ],
  },
  {
    name: 'outbox',
    holds: 'The recipes for webhooks and Kafka deliver each event at least once, in order',
    promisedIn: ['handlers.md'],
    tests: ['test/repository/outbox-examples.test.ts'],
  },
  {
    name: 'restricted-tickets',
    holds: 'A restricted ticket opens one answer or the events of one aggregate, and nothing else',
    promisedIn: ['browsers.md'],
    tests: [
      'test/server/restricted-tickets.test.ts',
      'test/client/fetch-client.test.ts',
      'test/edge/shop-page.edge.ts',
    ],
  },
  {
    name: 'one-result',
    holds: 'An activity records at most one result per event, and starts no call after giveUpAfter',
    promisedIn: ['activities.md'],
    tests: [
      'test/readers/activity/results.test.ts',
      'test/readers/activity/giving-up.test.ts',
      'test/readers/activity/fan-out.test.ts',
    ],
  },
  {
    name: 'no-false-acknowledgement',
    holds: 'A minority acknowledges nothing, and answers no linearizable read',
    promisedIn: ['G5'],
    tests: ['test/cluster/lost-majority.test.ts', 'test/sim/seeds.test.ts'],
  },
  {
    name: 'isolation',
    holds: 'A query that fails, loops or needs too much memory affects no other query and no command',
    promisedIn: ['G6'],
    tests: [
      'test/readers/query/query-isolation.long.ts',
      'test/features/queries/poisonous-queries.system.ts',
      'test/features/queries/large-answers.system.ts',
      'test/plugin/guard-sqlite.system.ts',
      'test/plugin/memory-limit.system.ts',
    ],
  },
  {
    name: 'closed',
    holds: 'Joining, reading and writing need the cluster secret or an access token with the permission',
    promisedIn: ['G7', 'security.md', 'http.md'],
    tests: [
      'test/e2e/strangers.edge.ts',
      'test/mesh/private-network.system.ts',
      'test/server/rights.test.ts',
    ],
  },
  {
    name: 'unique-values',
    holds: 'A value that an aggregate claims belongs to no other aggregate',
    promisedIn: ['aggregates.md'],
    tests: ['test/sim/claims.long.ts', 'test/features/claims/claims.test.ts'],
  },
  {
    name: 'erasure',
    holds: 'The data of a forgotten subject cannot be read anywhere',
    promisedIn: ['erasure.md'],
    tests: ['test/features/erasure/forget.test.ts', 'test/features/erasure/document.test.ts'],
  },
  {
    name: 'lost-commits-halt',
    holds: 'A cluster whose database has lost confirmed entries writes nothing until an operator decides',
    promisedIn: ['database.md'],
    tests: ['test/features/log-admin/lost-entries.long.ts', 'test/edge/postgres-log-admin.edge.ts'],
  },
  {
    name: 'backups-are-whole',
    holds: 'A backup or an export is restored exactly, or is refused',
    promisedIn: ['restore.md', 'backups.md', 'import-and-export.md'],
    tests: [
      'test/features/backup/backup-cluster.long.ts',
      'test/features/backup/backup-file.test.ts',
      'test/features/export/export-file.test.ts',
      'test/sim/restores.long.ts',
    ],
  },
  {
    name: 'history-copies-are-private',
    holds:
      'SQL over the history sees every selected event, and its temporary copy is private and always removed',
    promisedIn: ['import-and-export.md'],
    tests: ['test/features/export/sqlite-export.test.ts', 'test/features/export/history-sql.system.ts'],
  },
  {
    name: 'watches-never-go-back',
    holds: 'A live query never yields an older answer than before, and its last answer arrives',
    promisedIn: ['live-queries.md'],
    tests: [
      'test/features/live-queries/watch.test.ts',
      'test/features/live-queries/mesh-client.test.ts',
      'test/sim/watches.long.ts',
    ],
  },
  {
    name: 'broken-releases-are-stopped',
    holds: '`check` fails for code that does not fit the history, and passes harmless changes',
    promisedIn: ['deploying.md'],
    tests: ['test/diagnosis/check/releases.test.ts', 'test/diagnosis/check/check.system.ts'],
  },
  {
    name: 'documents-are-true',
    holds: 'The statements and examples of the manual are correct',
    promisedIn: [
      ...[
        'README.md',
        'tutorial.md',
        'library.md',
        'testing.md',
        'errors.md',
        'decisions.md',
        'subscriptions.md',
      ],
      ...[
        'performance.md',
        'monitoring.md',
        'stores.md',
        'changing-an-application.md',
        'how-it-works.md',
        'designing-an-application.md',
        'coming-from-other-systems.md',
        'glossary.md',
        'commands.md',
        'limits.md',
        'sizing.md',
        'aggregates.md',
        'troubleshooting.md',
        'settings.md',
        'cli-reference.md',
        'dashboard.md',
      ],
    ],
    tests: [
      'test/repository/documents.test.ts',
      'test/manual/readme.system.ts',
      'test/manual/aggregates.system.ts',
      'test/manual/library.system.ts',
      'test/manual/first-years.system.ts',
      'test/manual/frameworks.system.ts',
      'test/repository/settings-page.test.ts',
      'test/testing/document.system.ts',
      'test/edge/prometheus.edge.ts',
    ],
  },
]
