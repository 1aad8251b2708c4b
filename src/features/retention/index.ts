// Retention: removes the events of aggregates that have ended, have closed their books, or are deleted.
import type { ArchiveState } from '../../api/archive-status.ts'
import { checkPositive } from '../../api/check-arguments.ts'
import type { NodeApi } from '../../api/node-api.ts'
import { GlynError } from '../../core/errors.ts'
import type { QueryHost } from '../../readers/query/query-host.ts'
import type { LocalStore } from '../../store/store.ts'
import type { ConsumerList } from '../consumers/consumer-list.ts'
import { progressOfQueries } from './find-blockers.ts'
import { startRetention } from './start-retention.ts'
import type { BlockedRemoval } from './sweeper.ts'

export { createRunningCopies } from './running-copies.ts'

const deleteTimeoutMs = 10_000

export type RetentionNeeds = Omit<
  Parameters<typeof startRetention>[0],
  'store' | 'here' | 'consumers' | 'consumersApi'
> & {
  readonly store: LocalStore
  /** The location of the shared store, or null if the nodes store the events. */
  readonly sharedLocation: string | null
  readonly queries: { readonly host: QueryHost }
  readonly archiveState: () => ArchiveState | null
  readonly consumers: { readonly api: Pick<NodeApi, 'consumers'>; readonly list: ConsumerList }
}

export function startRetentionFeature(needs: RetentionNeeds): {
  readonly api: Pick<NodeApi, 'deleteAggregate'>
  readonly blocked: () => readonly BlockedRemoval[]
} {
  const { queries, consumers, sharedLocation } = needs
  const { deleteAggregate, blocked } = startRetention({
    ...needs,
    store: sharedLocation === null ? needs.store : null,
    consumersApi: consumers.api.consumers,
    here: {
      queries: (partition, wanted) => progressOfQueries(queries.host, partition, wanted),
      unclaimed: () => queries.host.unclaimedReadModels(),
      archive: needs.archiveState,
    },
    consumers: async () => Object.values((await consumers.list.load({})).byName),
  })
  return {
    api: {
      async deleteAggregate(type, id, { timeoutMs = deleteTimeoutMs, signal } = {}) {
        if (sharedLocation !== null)
          throw new GlynError(
            'INVALID_ARGUMENT',
            `the events rest in ${sharedLocation}, from which glyn-node deletes nothing; allowed: where the nodes keep the events themselves`,
          )
        return await deleteAggregate(
          { type, id },
          {
            timeoutMs: checkPositive('timeoutMs', timeoutMs),
            signal,
          },
        )
      },
    },
    blocked,
  }
}
