// Planted bugs in the routing of events to queries, and in their lazy checkpoints.
import type { PlantedBug } from './planted-bugs.ts'

const common = { seedsMax: 5, inWorld: 'routing' } as const

export const routingBugs: readonly PlantedBug[] = [
  {
    ...common,
    name: 'router-skips-a-match',
    what: 'the router delivers only the first matching event of a page',
    changes: [{ file: 'src/pubsub/event-router.ts', find: 'else matched?.push(event)', replace: '' }],
  },
  {
    ...common,
    name: 'router-forgets-new-reader',
    what: 'the table of event kinds is not cleared when a new version replaces a query',
    changes: [
      {
        file: 'src/pubsub/event-router.ts',
        find: 'state.subscriptions.set(reader, subscription)\n    state.kinds.clear()',
        replace: 'state.subscriptions.set(reader, subscription)',
      },
      {
        file: 'src/pubsub/event-router.ts',
        find: 'state.subscriptions.delete(reader)\n      state.kinds.clear()',
        replace: 'state.subscriptions.delete(reader)',
      },
    ],
  },
  {
    ...common,
    name: 'skips-a-queued-match',
    what: 'a query counts a range as done although a match in it still waits for its batch',
    changes: [
      { file: 'src/pubsub/event-router.ts', find: ' || index < subscription.deliveredIndex', replace: '' },
    ],
  },
  {
    ...common,
    name: 'checkpoint-past-discarded',
    what: 'after an erasure or a reload, a query checkpoints past the queued events that it has discarded',
    changes: [
      {
        file: 'src/readers/query/host/routed-queue.ts',
        find: 'this.#restartAfter(queue, queue.delivered.throughIndex)',
        replace: 'this.#restartAfter(queue, queue.afterIndex)',
      },
    ],
  },
  {
    ...common,
    name: 'checkpoint-before-catch-up',
    what: 'a query that is behind checkpoints the end of a routed range without reading the log up to it',
    changes: [
      {
        file: 'src/readers/query/thread/routed-pages.ts',
        find: ' || afterIndex < page.afterIndex',
        replace: '',
      },
    ],
  },
]
