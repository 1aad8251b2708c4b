// Carries the checkpoint of a projection across a regrouping. It has no identity of a history, so its hashes decide.
import type { PartitionProgress, ProjectionState } from '../../api/readers/projections-api.ts'
import type { CallOptions } from '../../cluster/member-calls.ts'
import { type RenamedTypes, toStoredFilter } from '../../core/events/event-filter.ts'
import { type RegroupedSettings, regroupedError, wantedEnds } from '../../core/history/regrouping.ts'
import { parseToken } from '../../core/history/token.ts'
import { reaches } from '../../pubsub/closed-heads.ts'
import { type EntryHashes, eraOf, isSameEntry, layoutOf } from './entry-hashes.ts'

export interface TranslationNeeds {
  readonly settings: RegroupedSettings
  readonly hashes: EntryHashes
  readonly upcaster: { readonly renamed: RenamedTypes }
}

/** Returns the progress itself unless it is from before the last regrouping. Throws HISTORY_TRUNCATED. */
export async function translateProgress(
  name: string,
  { filter, progress }: ProjectionState,
  { settings, hashes, upcaster }: TranslationNeeds,
  options: CallOptions,
): Promise<readonly PartitionProgress[]> {
  const { regrouped } = settings
  const read = progress.filter(({ index }) => index > 0)
  if (regrouped === undefined || read.every(({ hash }) => hash.endsWith(layoutOf(settings)))) return progress
  const refuse = (problem: string, advice = ''): never => {
    const rebuild = `Rebuild the read model under a new name. ${advice}`.trim()
    throw regroupedError(`projection ${name} ${problem}`, regrouped, rebuild)
  }
  const oldEnds = parseToken(regrouped.oldEnds)
  const eras = new Set(regrouped.oldHashes.map(eraOf))
  for (const { partition, index, hash, handledIndex } of read) {
    const end = oldEnds.get(partition) ?? 0
    const known = index === end ? regrouped.oldHashes[partition - 1] : undefined
    if (!eras.has(eraOf(hash)) || !isSameEntry(hash, known ?? hash))
      refuse('had a checkpoint of another cluster, or from before an earlier restore or regrouping,')
    if (handledIndex > end) refuse('had handled events that the backup did not hold')
  }
  // Tombstones count, because the events that they have removed are in no kind.
  const wanted = wantedEnds(regrouped, toStoredFilter(filter, upcaster.renamed))
  const reached = new Map(read.map(({ partition, index }) => [partition, index]))
  const isBehind = wanted.some(([, , token]) => !reaches(reached, parseToken(token)))
  if (isBehind) refuse('had not reached the end', 'Or let it finish on the old cluster, and then switch it.')
  return await Promise.all(
    [...parseToken(regrouped.newEnds)].map(async ([partition, index]) => {
      const hash = (await hashes.of({ partition, index }, options)) ?? ''
      return { partition, index, hash, handledIndex: index, handledHash: hash }
    }),
  )
}
