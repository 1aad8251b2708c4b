// Planted bugs in how process managers are migrated, and in how their versions become active.
import type { Change, PlantedBug } from './planted-bugs.ts'

const bug = (name: string, what: string, ...changes: Change[]): PlantedBug => ({
  name: `migration-${name}`,
  what,
  seedsMax: 30,
  inWorld: 'migrations',
  changes,
})

const inProcess = (file: string, find: string, replace: string): Change => ({
  file: `src/readers/process/${file}`,
  find,
  replace,
})

export const migrationBugs: readonly PlantedBug[] = [
  bug(
    'skipped-for-timers',
    'a timer fires before its instance is migrated',
    inProcess(
      'process-aggregate.ts',
      'return currentName(instance.timers, command.data) !== undefined',
      'return false',
    ),
  ),
  bug(
    'runs-again',
    'an instance passes through the migrations that it has already had',
    inProcess(
      'migration-step.ts',
      'for (const migration of migrations) {',
      'for (const migration of process.migrations ?? []) {',
    ),
  ),
  bug(
    'keeps-old-commands',
    'a migration renames a timer, but does not store its new commands',
    inProcess('migrate-timers.ts', '...(hasNewSends ? { sends } : {}),', ''),
  ),
  bug(
    'loses-a-renamed-timer',
    'the partition forgets a timer under its old name, and does not schedule it under the new one',
    inProcess(
      'track-timers.ts',
      'if (setAs === undefined) continue',
      'if (setAs === undefined || name !== setAs.name) continue',
    ),
  ),
  bug(
    'misses-a-firing',
    'a firing that is in flight or queued does not find its timer after a rename',
    inProcess(
      'timer-names.ts',
      'isMeant(name) ? name : Object.keys(timers).find(isMeant)',
      'isMeant(name) ? name : undefined',
    ),
  ),
  bug(
    'activates-early',
    'a version becomes active as soon as one member has loaded it',
    {
      file: 'src/cluster/versions/activate-processes.ts',
      find: 'pendingActivations(state).filter(({ missing }) => missing.length === 0)',
      replace: 'pendingActivations(state)',
    },
    {
      file: 'src/cluster/versions/activate-processes.ts',
      find: 'nodes.every(node =>',
      replace: 'nodes.some(node =>',
    },
  ),
  bug(
    'leaves-idle-instances',
    'the command that migrates an idle instance succeeds without migrating it',
    inProcess(
      'process-aggregate.ts',
      "if (command.type === 'Migrate') return true",
      "if (command.type === 'Migrate') return false",
    ),
  ),
  bug('before-activation', 'a node takes its own version for the active one', {
    file: 'src/readers/reaction-host/hosted-processes.ts',
    find: 'const { environment, activeVersions } = init',
    replace:
      'const { environment } = init\n  const activeVersions = { ...init.activeVersions, of: name => processes.get(name)?.definition.version ?? 1 }',
  }),
]
