// A transactional database in memory, whose read model is the list of handled events, and a way to run projections on it.
import type { NodeApi } from '../../../src/api/node-api.ts'
import type { CheckpointStore, ProjectOptions } from '../../../src/api/readers/projections-api.ts'
import { defineAggregate } from '../../../src/core/aggregate/aggregate.ts'
import type { Command } from '../../../src/core/aggregate/command.ts'
import type { EventEnvelope } from '../../../src/core/events/event.ts'
import type { EventFilter } from '../../../src/core/events/event-filter.ts'

/** Emits one event of the command's type for each amount. */
export const till = defineAggregate({
  type: 'till',
  emptyState: {},
  handle: (_state, { type, data }: Command<string, { cents: readonly number[] }>) =>
    data.cents.map(cents => ({ type, data: { cents } })),
  apply: state => state,
})

export const pay = (...cents: number[]) => ({ type: 'Paid', data: { cents } })

export interface Tables {
  checkpoints: Record<string, string>
  /** The events of each committed call of `handle`. */
  batches: (readonly EventEnvelope[])[]
}

export function createMemoryDatabase() {
  const database = {
    tables: { checkpoints: {}, batches: [] } as Tables,
    commits: 0,
    /** Runs after a commit. If it throws, the commit's acknowledgement is lost. */
    afterCommit: (): void => {},
    events: (): readonly EventEnvelope[] => database.tables.batches.flat(),
    cents: (): number =>
      database.events().reduce((sum, { data }) => sum + ((data as { cents?: number }).cents ?? 0), 0),
    store: undefined as unknown as CheckpointStore<Tables>,
  }
  /** Transactions run one at a time, as they do behind the lock on the checkpoint's row. */
  let lock: Promise<unknown> = Promise.resolve()
  database.store = {
    load: async name => database.tables.checkpoints[name] ?? null,
    async transaction(work, { signal }) {
      const before = lock
      const { promise, resolve } = Promise.withResolvers<void>()
      lock = promise
      await before
      signal.addEventListener('abort', () => resolve())
      try {
        const { checkpoints, batches } = database.tables
        const draft = { checkpoints: { ...checkpoints }, batches: [...batches] }
        await work(draft)
        database.tables = draft
        database.commits += 1
        database.afterCommit()
      } finally {
        resolve()
      }
    },
    async save({ checkpoints }, { name, expected, next }) {
      if ((checkpoints[name] ?? null) !== expected) return false
      checkpoints[name] = next
      return true
    },
  }
  return database
}

export type MemoryDatabase = ReturnType<typeof createMemoryDatabase>
type Options = Partial<ProjectOptions<Tables>> & { readonly filter?: EventFilter }

/** Runs the projection `revenue` until it has caught up. */
export const catchUp = (node: Pick<NodeApi, 'project'>, { store }: MemoryDatabase, options: Options = {}) =>
  node.project({
    name: 'revenue',
    store,
    handle: (events, tables) => tables.batches.push(events),
    until: 'now',
    ...options,
  })

/** Runs the projection `revenue` in the background. */
export function startInstance(
  node: Pick<NodeApi, 'project'>,
  database: MemoryDatabase,
  options: Options = {},
) {
  const stopping = new AbortController()
  const errors: unknown[] = []
  const onError = (error: unknown): void => void errors.push(error)
  const running = catchUp(node, database, { until: undefined, signal: stopping.signal, onError, ...options })
  return {
    errors,
    running,
    stop() {
      stopping.abort()
      return running
    },
  }
}
