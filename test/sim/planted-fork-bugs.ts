// Planted bugs in how readers notice a restore or a recovery.
import type { PlantedBug } from './planted-bugs.ts'

const common = { seedsMax: 5, inWorld: 'forks' } as const

export const plantedForkBugs: readonly PlantedBug[] = [
  {
    ...common,
    name: 'subscription-forgets-its-history',
    what: 'a subscription reconnects with its position alone',
    changes: [
      {
        file: 'src/client/subscribe-resuming.ts',
        find: 'cursor, signal, subscription.history)',
        replace: "cursor.replace(/@[0-9a-z]+/, ''), signal)",
      },
    ],
  },
  {
    ...common,
    name: 'recovery-keeps-the-history',
    what: 'a recovery does not record that the history has forked',
    changes: [
      {
        file: 'src/features/recovery/recover.ts',
        find: '...forkCommands(state.settings, plan, timeMs),',
        replace: '',
      },
    ],
  },
  {
    ...common,
    name: 'restore-without-fork-point',
    what: 'a restore stops even the readers whose events it has kept',
    changes: [
      {
        file: 'src/features/backup/restore-backup.ts',
        find: "forkPoint: parseToken(regrouping === undefined ? token : '')",
        replace: 'forkPoint: new Map()',
      },
    ],
  },
  {
    ...common,
    name: 'watch-hides-its-reset',
    what: 'a watch starts afresh without saying so',
    changes: [
      {
        file: 'src/features/live-queries/index.ts',
        find: 'watcher.mailbox.enter({ history, isReset })',
        replace: 'watcher.mailbox.enter({ history })',
      },
    ],
  },
]
