// Planted bugs in the placement of queries, and in the forwarding to their copies.
import type { PlantedBug } from './planted-bugs.ts'

const common = { seedsMax: 10, inWorld: 'placing' } as const
const folder = 'src/features/placed-queries'

export const placingBugs: readonly PlantedBug[] = [
  {
    ...common,
    name: 'copy-dropped-early',
    what: 'a node drops its read model as soon as the placement names another node',
    changes: [
      {
        file: `${folder}/keep-copies.ts`,
        find: 'if (hasValue && !(await isReplaced(formerly, placement))) return',
        replace: '',
      },
    ],
  },
  {
    ...common,
    name: 'copy-never-built',
    what: 'a node without a read model does not start the copy that it is given',
    changes: [{ file: `${folder}/keep-copies.ts`, find: 'await copies.build(formerly)', replace: '' }],
  },
  {
    ...common,
    name: 'forwarded-without-token',
    what: 'a forwarded question loses its position token',
    changes: [
      {
        file: `${folder}/start-placed-queries.ts`,
        find: 'after: new Map(after)',
        replace: 'after: new Map()',
      },
    ],
  },
  {
    ...common,
    name: 'remote-watch-not-woken',
    what: 'a watch is not run again when the copy on another node changes',
    changes: [{ file: `${folder}/copy-revisions.ts`, find: 'one.revision = Symbol()', replace: '' }],
  },
]
