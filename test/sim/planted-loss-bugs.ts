// Planted bugs in which a process manager loses a rejection or an added timer.
import type { PlantedBug } from './planted-bugs.ts'

export const lossBugs: readonly PlantedBug[] = [
  {
    name: 'rejection-after-end-vanishes',
    what: 'a rejection that an ended instance ignores counts as handled',
    seedsMax: 30,
    inWorld: 'migrations',
    changes: [
      {
        file: 'src/readers/process/process-sends.ts',
        find: '(JSON.parse(row.data) as Reacted).tracked === true',
        replace: 'false',
      },
    ],
  },
  {
    name: 'added-timer-is-not-stored',
    what: 'the step of a migration takes an added timer for one that already waits',
    seedsMax: 30,
    inWorld: 'migrations',
    changes: [{ file: 'src/readers/process/migrate-timers.ts', find: "from === '' || ", replace: '' }],
  },
  {
    name: 'added-timer-is-not-scheduled',
    what: 'a migration stores an added timer, but its partition does not schedule it',
    seedsMax: 30,
    inWorld: 'migrations',
    changes: [
      {
        file: 'src/readers/process/track-timers.ts',
        find: 'const set = timers.map(',
        replace: "const set = timers.filter(({ moved }) => moved?.from !== '').map(",
      },
    ],
  },
]
