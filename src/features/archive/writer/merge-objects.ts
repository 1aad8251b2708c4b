// Merges small objects into larger ones, so that a year of increments is a few hundred objects. Nothing is deleted before the merged object has
// been read back, so a merge can be interrupted at any step.

import { type ArchiveObject, objectName } from '../format/archive-names.ts'
import { ignoreDamage } from '../format/archive-series.ts'
import { decodeObject, encodeObject, type Increment } from '../format/increment.ts'
import { removeIfAllowed } from '../locations/probe-location.ts'
import type { Inventory } from './archive-inventory.ts'
import { type MergePlan, planNextMerge } from './plan-merge.ts'
import type { WriterContext } from './writer-context.ts'

const mergedBytesMax = 32 * 1024 * 1024

/** `suspect`: an object was missing or damaged, and the inventory now says so. */
export type MergeResult = 'merged' | 'nothing-due' | 'interrupted' | 'suspect' | 'deletion-forbidden'

/** Merges one group, so that the next restore point does not wait for all of them. Throws FILE_DAMAGED after a bad upload. */
export async function mergeNext(
  context: WriterContext,
  inventory: Inventory,
  series: number,
): Promise<MergeResult> {
  const { store, clock, closed } = context
  const objects = inventory.objects(series)
  const merge = await planNextMerge(objects, { clock, bytesMax: mergedBytesMax, damaged: inventory.damaged })
  if (merge === null) return 'nothing-due'
  const { span, parts } = merge
  const name = objectName({ cluster: context.settings().clusterId, series }, span)

  async function readOrReport(object: Omit<ArchiveObject, 'bytes'>): Promise<readonly Increment[] | null> {
    const bytes = await store.read(object.name, closed)
    if (bytes === null) {
      objects.remove(object)
      return null
    }
    const increments = await decodeObject(bytes, object.name, { span: object }).catch(ignoreDamage)
    if (increments === null) inventory.damaged.add(object.name)
    return increments
  }

  if (merge.isWritten) {
    if ((await readOrReport({ ...span, name })) === null) return 'suspect'
  } else {
    const increments: (readonly Increment[])[] = []
    for (const part of parts) {
      if (context.isStopping?.() === true) return 'interrupted'
      const read = await readOrReport(part)
      if (read === null) return 'suspect'
      increments.push(read)
    }
    const bytes = await writeMerged(context, { ...merge, name }, encodeObject(increments.flat()))
    objects.add({ ...span, name, bytes })
  }

  // The order is ascending. The detection of stale writers in append-increments.ts relies on that.
  for (const part of parts) {
    if (context.isStopping?.() === true) return 'interrupted'
    if (!(await removeIfAllowed(context, part.name))) return 'deletion-forbidden'
    objects.remove(part)
  }
  return 'merged'
}

/** Returns the size of the stored object, which another writer may have created first. */
async function writeMerged(
  context: WriterContext,
  { name, span, parts }: MergePlan & { readonly name: string },
  bytes: Buffer,
): Promise<number> {
  const { store, closed } = context
  await store.create(name, bytes, closed)
  const stored = (await store.read(name, closed)) ?? Buffer.alloc(0)
  try {
    await decodeObject(stored, name, { span })
    return stored.length
  } catch (error) {
    // If a part is gone, another writer has verified the merged object, and it is the only copy now.
    for (const part of parts) if ((await store.read(part.name, closed, { bytesMax: 1 })) === null) throw error
    await removeIfAllowed(context, name)
    throw error
  }
}
