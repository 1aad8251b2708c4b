import { type ArchiveObject, nameBefore } from '../format/archive-names.ts'
import { readArchive } from '../format/archive-series.ts'
import { listOnce } from '../format/list-archive.ts'
import type { ListingInit } from './cached-listing.ts'

/** The function returns the time of the last increment of the newest series, or null if the archive is empty. */
export function trackNewestTime(init: ListingInit): () => Promise<number | null> {
  const options = { clock: init.clock, signal: init.closed }
  let known: { readonly object: ArchiveObject; readonly timeMs: number } | undefined

  async function isLast(object: ArchiveObject): Promise<boolean> {
    const after = nameBefore(object)
    // A stale time only delays offloading.
    const end = await listOnce(init.archive, init.cluster(), options, { after, mayBeStale: true })
    return end.get(Math.max(...end.keys()))?.all.at(-1)?.name === object.name
  }

  return async () => {
    if (known !== undefined && (await isLast(known.object))) return known.timeMs
    const archive = await readArchive(init.archive, init.cluster(), options)
    const series = archive.series().at(-1) ?? 0
    const object = archive.objects(series).all.at(-1)
    // A merged object may begin much earlier than it ends. Of any other, the header suffices.
    const newest =
      object !== undefined && object.last > object.first
        ? (await archive.read({ series, number: object.last })).at(-1)
        : object && (await archive.first(series, object))
    known = object && newest && { object, timeMs: Date.parse(newest.madeAt) }
    return known?.timeMs ?? null
  }
}
