// Writes an object of an archive again that is damaged, with those after it that are damaged, too, under a new name, from the history that the nodes have. The restore points in it are gone;
// those after it can be restored again.
import { GlynError, hasCode } from '../../core/errors.ts'
import type { LogCopy } from '../../runtime/parts/log-copy.ts'
import { type ArchiveObject, objectName, objectsWith } from './archive-names.ts'
import { type ArchiveReader, backwards } from './archive-series.ts'
import {
  decodeObject,
  type End,
  type Ends,
  encodeObject,
  frameOf,
  framesOf,
  gatheredBytes,
  type Increment,
  pack,
  unpack,
} from './increment.ts'
import type { ObjectStore } from './object-store.ts'

/** Returns the new name. Null: nothing whole follows it in its series, up to `through`, to say where it ended. Rejects where nobody has the history. */
export async function repairObject(init: {
  readonly store: ObjectStore
  readonly archive: ArchiveReader
  readonly series: number
  readonly object: Pick<ArchiveObject, 'name' | 'first' | 'last'>
  /** The last increment of the series that counts. Another series may go on from it, so it has to stay as it is. */
  readonly through: number
  readonly copy: Pick<LogCopy, 'entries'>
  readonly signal: AbortSignal
}): Promise<string | null> {
  const { store, archive, series, object, copy, signal } = init
  const { first } = object
  const next = await nextWhole(archive, series, object.last)
  if (next === null || next.number > init.through) return null
  const last = next.number - 1
  const before = await incrementBefore(archive, next, { series, first })
  const ends = await endsAt(next, store.location)

  const groups: Buffer[][] = [[]]
  const found = new Map<number, End>(before?.ends)
  /** Where each group ends. */
  const reached: Ends[] = []
  let bytes = 0
  for (const [partition, index] of ends) {
    const after = found.get(partition)
    if ((after?.index ?? 0) >= index) continue
    for await (const entries of copy.entries(partition, index, signal, after)) {
      const end = entries.at(-1)
      if (end === undefined) continue
      const frame = frameOf(partition, entries)
      if (bytes > 0 && bytes + frame.length > gatheredBytes) {
        reached.push(new Map(found))
        groups.push([])
        bytes = 0
      }
      groups.at(-1)?.push(frame)
      bytes += frame.length
      found.set(partition, { index: end.index, hash: Uint8Array.from(end.hash) })
    }
  }
  reached.push(found)

  const count = last - first + 1
  if (groups.length > count)
    throw new GlynError(
      'FILE_DAMAGED',
      `${object.name} has ${count} increments, and its history needs ${groups.length}`,
    )
  const fromMs = before === null ? Date.parse(next.madeAt) - count - 1 : Date.parse(before.madeAt)
  const stepMs = (Date.parse(next.madeAt) - fromMs) / (count + 1)
  const increments: Increment[] = []
  for (let place = 0; place < count; place += 1)
    increments.push({
      ...{ number: first + place, point: null, after: next.after, cluster: next.cluster },
      nodeVersion: next.nodeVersion,
      madeAt: new Date(fromMs + stepMs * (place + 1)).toISOString(),
      ends: reached[Math.min(place, reached.length - 1)] ?? found,
      packed: await pack(groups[place] ?? []),
    })

  const name = `${objectName({ cluster: archive.cluster, series }, { first, last })}.${Date.now()}`
  await store.create(name, encodeObject(increments), signal)
  // Nothing goes before all of it can be read from there.
  const bytesThere = (await store.read(name, signal)) ?? Buffer.alloc(0)
  try {
    const written = await decodeObject(bytesThere, name, { span: { first, last } })
    let at: Ends = before?.ends ?? new Map()
    for (const increment of [...written, next]) {
      for await (const _ of unpack(increment, { name, ends: at }));
      at = increment.ends
    }
  } catch (error) {
    await store.remove(name, signal)
    throw error
  }
  for (const old of archive.objects(series))
    if (old.first >= first && old.last <= last) await store.remove(old.name, signal)
  return name
}

/** The first increment after this one that can be read. Null: there is none in this series. */
async function nextWhole(archive: ArchiveReader, series: number, after: number): Promise<Increment | null> {
  for (let number = after + 1; ; ) {
    const [object] = objectsWith(archive.objects(series), number)
    if (object === undefined) return null
    try {
      const increments = await archive.read({ series, number })
      return increments.find(increment => increment.number === number) ?? null
    } catch (error) {
      if (!hasCode(error, 'FILE_DAMAGED')) throw error
      number = object.last + 1
    }
  }
}

async function incrementBefore(
  archive: ArchiveReader,
  { after }: Increment,
  { series, first }: { readonly series: number; readonly first: number },
): Promise<Increment | null> {
  const place = first > 1 ? { series, number: first - 1 } : after
  if (place === null) return null
  for await (const { increment } of backwards(archive, place, { isStrict: true })) return increment
  return null
}

/** Where the partitions are right before an increment. */
async function endsAt(next: Increment, name: string): Promise<ReadonlyMap<number, number>> {
  const ends = new Map([...next.ends].map(([partition, { index }]) => [partition, index]))
  const begun = new Set<number>()
  for await (const { partition, entries } of framesOf(next, name)) {
    const [entry] = entries
    if (entry === undefined || begun.has(partition)) continue
    begun.add(partition)
    ends.set(partition, entry.index - 1)
  }
  return ends
}
