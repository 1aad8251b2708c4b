// The writer's record of the objects in the archive. A full listing fills it, and the writer's own changes keep it current in between.
import { GlynError } from '../../../core/errors.ts'
import { type ArchiveObject, compareSpans, highestNumber } from '../format/archive-names.ts'
import { type ArchiveReader, readArchive } from '../format/archive-series.ts'
import type { WriterContext } from './writer-context.ts'

export interface Inventory {
  /** The names of objects that failed their checksum. */
  readonly damaged: Set<string>
  /** Lists the whole archive. Throws INVALID_ARGUMENT if the archive has disappeared. */
  refresh(): Promise<ArchiveReader>
  /** Sorted by {@link compareSpans}. */
  objects(series: number): readonly ArchiveObject[]
  add(series: number, object: ArchiveObject): void
  remove(series: number, name: string): void
  /** The number of increments in all series before this one. */
  incrementsBefore(series: number): number
}

export function createInventory(context: WriterContext): Inventory {
  let bySeries = new Map<number, ArchiveObject[]>()
  const objects = (series: number): readonly ArchiveObject[] => bySeries.get(series) ?? []
  return {
    damaged: new Set(),
    async refresh() {
      const archive = await readArchive(context.store, context.settings().clusterId, context.closed)
      await checkPresence(context, archive.series().length > 0)
      bySeries = new Map(archive.series().map(series => [series, [...archive.objects(series)]]))
      return archive
    },
    objects,
    add(series, object) {
      const all = bySeries.get(series) ?? []
      bySeries.set(series, all)
      const before = all.findLastIndex(other => compareSpans(other, object) <= 0)
      if (all[before]?.name !== object.name) all.splice(before + 1, 0, object)
    },
    remove(series, name) {
      const index = objects(series).findLastIndex(object => object.name === name)
      if (index >= 0) bySeries.get(series)?.splice(index, 1)
    },
    incrementsBefore: series =>
      [...bySeries].reduce((sum, [other, all]) => (other < series ? sum + highestNumber(all) : sum), 0),
  }
}

/**
 * Remembers that the location has an archive, and throws INVALID_ARGUMENT if it is empty later. Otherwise a node would fill the disk below
 * a folder on which nothing is mounted.
 */
export async function checkPresence(context: WriterContext, hasObjects: boolean): Promise<void> {
  const { location } = context.store
  const isSeen = context.seen() === location
  if (hasObjects && !isSeen) await context.remember(location)
  if (hasObjects || !isSeen) return
  throw new GlynError(
    'INVALID_ARGUMENT',
    'the location has no objects of this cluster any more. Check that the right disk is mounted. If the archive was deleted, restart the members with another --archive location to create a new one',
  )
}
