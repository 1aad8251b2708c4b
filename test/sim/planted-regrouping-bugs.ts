// Planted bugs in `restore --regroup`.
import type { PlantedBug } from './planted-bugs.ts'

const common = { seedsMax: 10, inWorld: 'regroupings' } as const
const file = 'src/features/regroup/move-progress.ts'
/** The second reading of the new store would refuse wrong marks before the simulator sees their effect. */
const withoutVerification = {
  file: 'src/features/backup/restore-backup.ts',
  find: 'await regrouping?.verify(store)',
  replace: '',
}

export const regroupingBugs: readonly PlantedBug[] = [
  {
    ...common,
    name: 'regroups-without-marks',
    what: 'a reader keeps only its position, and repeats the finished entries beyond it',
    changes: [{ file, find: 'else mark(unfinished, under, index)', replace: '' }, withoutVerification],
  },
  {
    ...common,
    name: 'mark-spans-unfinished-entry',
    what: 'a run of marks is extended across an unfinished entry, which the reader then skips',
    changes: [
      { file, find: 'unfinished.previous = under', replace: 'unfinished.previous ??= under' },
      withoutVerification,
    ],
  },
  {
    ...common,
    name: 'outcome-leaves-its-target',
    what: 'a stored rejection is placed by its own id, so a retry is decided again',
    changes: [
      {
        file: 'src/features/regroup/rewrite-history.ts',
        find: 'if (target !== undefined) return locate(this.#old.settings, target)',
        replace: 'if (target !== undefined) return locate(this.#old.settings, aggregate)',
      },
    ],
  },
]
