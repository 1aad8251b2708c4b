// Released alerts, messages and copies of AGENTS.md name pages of the manual that have moved. `prepack` writes a short
// page at each old path, so that those references still lead somewhere in the package. `postpack` removes these pages.
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

/** The current location of each page and heading that a release has named. All paths are relative to `docs`. */
export const movedPages: Readonly<Record<string, string>> = {
  'access.md': 'operate/access-tokens.md',
  'aggregates.md': 'build/aggregates.md',
  'archive-repair.md': 'runbooks/archive-faults.md#verify-and-repair-an-archive',
  'archive.md': 'operate/archive.md',
  'archive.md#checks': 'runbooks/archive-faults.md',
  'browsers.md': 'connect/browsers.md',
  'check.md': 'operate/check.md',
  'cli.md': 'reference/cli.md',
  'commands.md': 'build/commands.md',
  'concepts.md': 'start/guarantees.md',
  'consumers.md': 'connect/consumers.md',
  'consumers.md#errors-and-parked-events': 'connect/consumers.md#errors-and-parked-events',
  'consumers.md#monitoring-and-limits': 'connect/consumers.md#monitoring-and-limits',
  'data-directory.md': 'runbooks/data-directory.md',
  'deploying.md': 'operate/deploying.md',
  'disk-full.md': 'runbooks/node-and-disk-faults.md#disk-full-failing-or-slow',
  'disk-full.md#a-slow-disk': 'runbooks/node-and-disk-faults.md#a-slow-disk',
  'erasure.md': 'build/erasure.md',
  'errors.md': 'reference/errors.md',
  'failed-events.md': 'runbooks/failed-events.md',
  'failed-events.md#handlers-and-consumers': 'runbooks/failed-events.md#handlers-and-consumers',
  'failed-events.md#queries': 'runbooks/failed-events.md#queries',
  'failed-events.md#refused-commands': 'runbooks/failed-events.md#refused-commands',
  'first-years.md': 'build/changing-an-application.md#rename',
  'frameworks.md': 'connect/frameworks.md#nextjs-and-nestjs',
  'global-order.md': 'build/global-order.md',
  'glossary.md': 'reference/glossary.md',
  'handlers.md': 'build/handlers.md',
  'history-sql.md': 'connect/history-sql.md',
  'history.md': 'build/changing-an-application.md',
  'history.md#quarantine-the-history-does-not-match-the-code':
    'build/event-versions.md#quarantine-the-history-does-not-match-the-code',
  'how-it-works.md': 'start/how-it-works.md',
  'http.md': 'connect/http.md',
  'key-copies.md': 'operate/key-copy.md',
  'library.md': 'connect/library.md',
  'limits.md': 'reference/limits.md',
  'live-queries.md': 'connect/live-queries.md',
  'monitoring.md': 'operate/monitoring.md',
  'monitoring.md#health-checks': 'operate/health-checks.md',
  'moving.md': 'connect/import-and-export.md',
  'moving.md#backup-and-restore': 'operate/backups.md#backup-files',
  'moving.md#backups-every-night': 'operate/backups.md#backups-every-night',
  'operations.md': 'operate/routine-operations.md',
  'operations.md#clocks': 'operate/routine-operations.md#clocks',
  'operations.md#health-checks': 'operate/production.md#liveness-and-readiness',
  'outside-calls.md': 'build/activities.md',
  'postgresql.md': 'operate/stores.md',
  'processes.md': 'build/process-managers.md',
  'production.md': 'operate/production.md',
  'production.md#a-second-cluster-by-mistake': 'runbooks/node-and-disk-faults.md#a-second-cluster-by-mistake',
  'projections.md': 'connect/projections.md',
  'pubsub.md': 'connect/subscriptions.md',
  'queries.md': 'build/queries.md',
  'quorum-loss.md': 'runbooks/quorum-loss.md',
  'reactions.md': 'build/reactions.md',
  'reactions.md#what-a-deleted-file-leaves-behind': 'build/reactions.md#what-a-deleted-file-leaves-behind',
  'replace-node.md': 'runbooks/node-and-disk-faults.md#replace-a-node',
  'restore.md': 'runbooks/restore.md',
  'retention.md': 'build/retention.md',
  'rotate-secrets.md': 'operate/security.md#rotate-secrets',
  'rotate-secrets.md#tls-certificates': 'operate/security.md#tls-certificates',
  'security.md': 'operate/security.md',
  'settings.md': 'reference/settings.md',
  'sizing.md': 'operate/sizing.md',
  'snapshots.md': 'build/aggregates.md#snapshots',
  'stores.md': 'operate/stores.md',
  'stores.md#when-the-database-loses-events': 'operate/shared-stores.md#when-the-database-loses-events',
  'testing.md': 'build/testing.md',
  'tiered-storage.md': 'operate/tiered-storage.md',
  'timers.md': 'build/timers.md',
  'troubleshooting.md': 'runbooks/troubleshooting.md',
  'troubleshooting.md#a-handler-or-process-manager-is-stalled':
    'runbooks/troubleshooting.md#a-handler-or-process-manager-is-stalled',
  'troubleshooting.md#a-node-does-not-start-or-exits':
    'runbooks/troubleshooting.md#a-node-does-not-start-or-exits',
  'troubleshooting.md#a-read-model-is-stale-or-wrong':
    'runbooks/troubleshooting.md#a-read-model-is-stale-or-wrong',
  'troubleshooting.md#commands-fail-or-are-slow': 'runbooks/troubleshooting.md#commands-fail-or-are-slow',
  'troubleshooting.md#members-cannot-reach-each-other':
    'runbooks/troubleshooting.md#members-cannot-reach-each-other',
  'tutorial.md': 'start/tutorial.md',
  'types.md': 'build/types.md',
  'unique.md': 'build/unique-values.md',
}

/** Returns the text of each pointer by its file name. A named heading keeps its anchor. */
export function docPointers(): Map<string, string> {
  const pointers = new Map<string, string>()
  // A page sorts before its headings.
  for (const [old, current] of Object.entries(movedPages).toSorted(([a], [b]) => (a < b ? -1 : 1))) {
    const [name = '', anchor] = old.split('#')
    const heading = anchor === undefined ? '# This page has moved' : `\n## ${anchor.replaceAll('-', ' ')}`
    pointers.set(name, `${pointers.get(name) ?? ''}${heading}\n\nSee [docs/${current}](${current}).\n`)
  }
  return pointers
}

// Node.js 23 and 24.0 have no `import.meta.main`.
if (import.meta.main ?? process.argv[1] === import.meta.filename) {
  for (const [name, text] of docPointers()) {
    const path = join(import.meta.dirname, '../docs', name)
    if (process.argv[2] === 'write') writeFileSync(path, text)
    else rmSync(path, { force: true })
  }
}
