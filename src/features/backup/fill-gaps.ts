// Makes a contiguous log from a history with gaps. The restored cluster is a new one, so its hash chains may differ from the old cluster's.
import { isDeepStrictEqual } from 'node:util'
import { GlynError } from '../../core/errors.ts'
import type { Entry } from '../../raft/entry.ts'
import { chainEntries, emptyChain } from '../../store/hash-chain.ts'
import { encodeRecord } from '../../store/record-codec.ts'
import type { BackupSummary, Gap } from './backup-contents.ts'
import type { LossPlan } from './plan-loss.ts'

const entriesPerPage = 1000
const noBytes = new Uint8Array(0)

export interface GapFiller {
  /** Returns the entries, with new hashes if a gap precedes them. */
  take(partition: number, entries: readonly Entry[]): readonly Entry[]
  /** Yields the entries that replace the gap. Throws FILE_DAMAGED if there is no plan. */
  fill(gap: Gap): Generator<readonly Entry[]>
  last(partition: number): Entry | undefined
  /** Throws UNAVAILABLE if the history is not the one that the plan was made from. */
  checkEnd(summary: BackupSummary): void
}

export function createGapFiller(name: string, plan: LossPlan | undefined): GapFiller {
  const ends = new Map<number, Entry>()
  const rechained = new Set<number>()

  function remember(partition: number, entries: readonly Entry[]): readonly Entry[] {
    const last = entries.at(-1)
    if (last !== undefined) ends.set(partition, last)
    return entries
  }

  const append = (partition: number, drafts: Parameters<typeof chainEntries>[1]): readonly Entry[] =>
    remember(partition, chainEntries(ends.get(partition) ?? emptyChain, drafts))

  return {
    take: (partition, entries) =>
      rechained.has(partition) ? append(partition, entries) : remember(partition, entries),
    *fill(gap) {
      const { partition, firstIndex, lastIndex } = gap
      if (plan === undefined)
        throw new GlynError(
          'FILE_DAMAGED',
          `${name} lacks the entries ${firstIndex} to ${lastIndex} of partition ${partition}, because the archive was damaged when the backup was made`,
          { details: { file: name, partition, index: firstIndex, isGap: true } },
        )
      rechained.add(partition)
      const term = ends.get(partition)?.term ?? 1
      const placeholders = plan.placeholdersIn(gap)
      const count = lastIndex - firstIndex + 1
      for (let done = 0; done < count; done += entriesPerPage) {
        const drafts = Array.from({ length: Math.min(entriesPerPage, count - done) }, (_, offset) => {
          const record = placeholders[done + offset]
          return record === undefined
            ? { term, kind: 'noop' as const, payload: noBytes }
            : { term, kind: 'command' as const, payload: encodeRecord(record) }
        })
        yield append(partition, drafts)
      }
    },
    last: partition => ends.get(partition),
    checkEnd(summary) {
      if (plan === undefined || isDeepStrictEqual(plan.summary, summary)) return
      throw new GlynError(
        'UNAVAILABLE',
        `${name} changed while it was read, perhaps through a repair. Run the restore again`,
      )
    },
  }
}
