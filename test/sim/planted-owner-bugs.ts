// Planted bugs in the backlogs of instances and tenants: their tails, their timers and their marks.
import type { PlantedBug } from './planted-bugs.ts'

const search = { inWorld: 'owners', seedsMax: 10 } as const
const folder = 'src/readers/reactions'

export const ownerBugs: readonly PlantedBug[] = [
  {
    name: 'backlog-stops-cursor',
    what: 'the backlog of one instance or tenant fills the read window',
    ...search,
    changes: [
      {
        file: `${folder}/cursor/read-window.ts`,
        find: 'shares.size + this.#unowned.rows < shares.windowRows',
        replace: 'this.tails.size === 0',
      },
    ],
  },
  {
    name: 'tail-unseen',
    what: 'an event overtakes the earlier events of its instance in the tail of another partition',
    ...search,
    world: { partitions: 3 },
    changes: [
      {
        file: `${folder}/causal-order/open-rows.ts`,
        find: 'left && { place: placeOf(left), ...noCommand }',
        replace: 'null',
      },
    ],
  },
  {
    name: 'timer-overtakes-backlog',
    what: 'a timer fires although its own instance is behind',
    ...search,
    changes: [
      {
        file: 'src/readers/process/timer-queue.ts',
        find: 'if (targets === undefined) void',
        replace: 'if (true) void',
      },
    ],
  },
  {
    name: 'timers-wait-for-stranger',
    what: 'the timers of all instances wait for a stuck one',
    ...search,
    changes: [
      {
        file: 'src/readers/process/timer-barrier.ts',
        find: '(instances?.others ?? report.position) < target',
        replace: 'report.position < target',
      },
    ],
  },
  {
    name: 'marks-cover-tail',
    what: 'the entries in a tail are marked as finished',
    ...search,
    changes: [
      {
        file: `${folder}/cursor/read-window.ts`,
        find: 'indexes.push(tail.indexAt(at))',
        replace: 'continue',
      },
    ],
  },
]
