// The application whose activity results and projection checkpoint `record-readers.ts` records.
import type { GlynNode } from '../../src/api/glyn-node.ts'
import type * as library from '../../src/index.ts'

export interface RecordedReaders {
  /** The idempotency keys of the calls that had no result when the node stopped. */
  readonly unfinishedCalls: readonly string[]
  /** What the projection had stored in its own database. */
  readonly projection: ProjectionDatabase
}

export interface ProjectionDatabase {
  checkpoint: string | null
  readonly eventIds: string[]
}

/**
 * Returns the options of a node. `glyn` is the library of the release that runs it. The activity charges an order in
 * two pages, and awaits `call` for each.
 */
export function shopOptions(
  glyn: typeof library,
  call: (order: string, context: library.ActivityContext) => Promise<void>,
) {
  const order = glyn.defineAggregate({
    type: 'order',
    emptyState: { seen: [] },
    handle: (_, { type, data }) => ({ type, data }),
    apply: ({ seen }, { type }) => ({ seen: [...seen, type] }),
  })
  const charge = glyn.defineActivity({
    name: 'charge',
    filter: { aggregateTypes: ['order'], eventTypes: ['Pay'] },
    startFrom: 'beginning',
    async handle({ aggregate: { id } }, context) {
      await call(id, context)
      const record = (type: string) => glyn.send('order', id, { type, data: {} })
      return context.cursor === undefined
        ? { commands: [record('Reserve')], cursor: 'reserved' }
        : record('Capture')
    },
  })
  return { topic: 'shop', name: 'one', partitions: 1, aggregates: [order], handlers: [charge] }
}

/** Runs a projection up to the present, and returns its database afterwards. */
export async function projectOrders(node: GlynNode, before: ProjectionDatabase): Promise<ProjectionDatabase> {
  let committed = before
  await node.project<ProjectionDatabase>({
    name: 'orders',
    filter: { aggregateTypes: ['order'] },
    until: 'now',
    store: {
      load: async () => committed.checkpoint,
      async transaction(work) {
        const draft = structuredClone(committed)
        await work(draft)
        committed = draft
      },
      async save(draft, { expected, next }) {
        if (draft.checkpoint !== expected) return false
        draft.checkpoint = next
        return true
      },
    },
    handle: (events, draft) => void draft.eventIds.push(...events.map(({ id }) => id)),
    onError(error) {
      throw error
    },
  })
  return committed
}

export const seenBy = async (node: GlynNode, id: string): Promise<readonly string[]> =>
  ((await node.loadAggregate('order', id)).state as { readonly seen: readonly string[] }).seen
