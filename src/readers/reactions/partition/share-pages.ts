// Lets the reactions of a partition share their reads, because they are usually at the same position.
import type { Clock } from '../../../core/clock.ts'
import type { ReactionLog } from '../reaction.ts'

/** Caches the last page until the end of this turn. */
export function sharePages(
  store: Pick<ReactionLog, 'readPartition'>,
  clock: Clock,
): Pick<ReactionLog, 'readPartition'> {
  let last: { readonly name: string; readonly page: ReturnType<ReactionLog['readPartition']> } | undefined
  return {
    readPartition(partition, range) {
      // Filtered pages differ, so they are not shared.
      if (range.filter !== undefined) return store.readPartition(partition, range)
      const name = `${partition} ${range.afterIndex} ${range.throughIndex} ${range.limit}`
      if (last?.name === name) return last.page
      const page = store.readPartition(partition, range)
      if (last === undefined)
        clock.soon(() => {
          last = undefined
        })
      last = { name, page }
      return page
    },
  }
}
