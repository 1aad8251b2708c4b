// Writes a replacement for damaged or missing objects from the history on the nodes. Nothing is deleted: readers that
// fail at the damaged object try the new one.
import type { Clock } from '../../../core/clock.ts'
import { GlynError } from '../../../core/errors.ts'
import type { Entry } from '../../../raft/entry.ts'
import type { LogCopy } from '../../../readers/log-copy.ts'
import { isWithinRun } from '../../../store/removed-entry.ts'
import { nextTurn } from '../../../time/waiting.ts'
import { type ArchiveLayout, type Extent, readIncrement } from '../format/archive-layout.ts'
import { lastRepairMs, objectName, type Span, seriesPrefix } from '../format/archive-names.ts'
import { ignoreDamage } from '../format/archive-series.ts'
import {
  type End,
  type Ends,
  encodeObject,
  frameOf,
  framesOf,
  type Increment,
  type IncrementRef,
  incrementBytesTarget,
  pack,
  unpack,
} from '../format/increment.ts'
import type { ObjectStore } from '../locations/object-store.ts'
import { salvageObject } from './salvage-object.ts'

/** Twice the size of a merged object, so that only a gap of several objects is split. */
const objectBytesMax = 64 * 1024 * 1024

export interface RepairContext {
  readonly store: Pick<ObjectStore, 'location' | 'read' | 'create'>
  readonly layout: ArchiveLayout
  /** Adjacent extents of one series, in order. */
  readonly extents: readonly [Extent, ...Extent[]]
  readonly copy: Pick<LogCopy, 'entries' | 'has'>
  readonly clock: Clock
  readonly signal: AbortSignal
}

/** The last entry of each partition that a run of increments must reach. The hash is missing where no header records it. */
type Targets = ReadonlyMap<number, { readonly index: number; readonly hash?: Uint8Array }>

const cannotRepair = (reason: string): GlynError => new GlynError('FILE_DAMAGED', reason)

/**
 * Returns the name of the new object, or of the first of several. Restore points survive where their headers are intact.
 * Throws FILE_DAMAGED if the extents cannot be rebuilt in place, and UNAVAILABLE if no node has the events or the archive fails.
 */
export async function repairObject(init: RepairContext): Promise<string> {
  const { store, layout, extents, copy, clock, signal } = init
  const { archive } = layout
  const { series, first } = extents[0]
  const { last } = extents.at(-1) ?? extents[0]
  const origin = layout.before({ series, number: 1 })
  const start = layout.before({ series, number: first })
  if (origin === undefined || start === undefined)
    throw cannotRepair(`no object of series ${series} is intact, so its starting point is unknown`)
  let previous = start === null ? null : await readIncrement(archive, start)
  const next = await firstIntact(layout, layout.after({ series, number: last }))
  if (layout.isSuperseded({ series, number: first })) await checkOwnHistory(next?.increment ?? previous, init)

  const names: string[] = []
  let pending: Increment[] = []
  let pendingBytes = 0
  const nextNumber = (): number => (names.length + pending.length === 0 ? first : (previous?.number ?? 0) + 1)

  async function flush(): Promise<void> {
    names.push(await writeObject(pending, init))
    pending = []
    pendingBytes = 0
  }

  async function add(increment: Increment): Promise<void> {
    if (pendingBytes >= objectBytesMax) await flush()
    pending.push(increment)
    pendingBytes += increment.packed.length
    previous = increment
  }

  async function follows(increment: Increment): Promise<boolean> {
    try {
      const ends = previous?.ends ?? new Map()
      for await (const _ of unpack(increment, { name: store.location, ends })) await nextTurn(clock)
      return true
    } catch (error) {
      return ignoreDamage(error) ?? false
    }
  }

  /** Reads the increments up to `through` from the nodes. `known` is the header of the last of them, or the increment that follows them. */
  async function rebuild(
    through: number,
    targets: Targets,
    { known, isLast }: { readonly known: Increment; readonly isLast: boolean },
  ): Promise<void> {
    let number = nextNumber()
    const pieces = readPieces({ from: previous?.ends, targets, count: through - number + 1, copy, signal })
    for await (const { frames, ends } of pieces) {
      const isKnown = number === through && isLast
      // The start of a series tells readers when it branched off, so it must not be dated back.
      const earliestMs = number === 1 || previous === null ? Infinity : Date.parse(previous.madeAt) + 1
      const madeAt = new Date(Math.min(earliestMs, Date.parse(known.madeAt))).toISOString()
      const header = isKnown ? known : { ...known, number, madeAt, point: null, after: origin ?? null, ends }
      const increment = { ...header, packed: await pack(frames) }
      if (!(await follows(increment)))
        throw cannotRepair(`the events on the nodes do not match increment ${number} of series ${series}`)
      await add(increment)
      number += 1
    }
  }

  async function keep(increment: Increment): Promise<void> {
    if (increment.number === nextNumber() && (await follows(increment))) await add(increment)
    else await rebuild(increment.number, increment.ends, { known: increment, isLast: true })
  }

  for (const extent of extents)
    for (const increment of await salvageExtent(extent, init)) await keep(increment)
  if (nextNumber() <= last) {
    if (next === null) throw cannotRepair('no intact object follows it, so its last event is unknown')
    await rebuild(last, await endsBefore(next.increment, store.location), {
      known: next.increment,
      isLast: false,
    })
    if (!(await follows(next.increment))) {
      // The boundary may lie within a run of removed entries, whose hashes the nodes no longer have. Then the next object is rewritten, too.
      if (next.ref.series !== series)
        throw cannotRepair('the events on the nodes do not match the next series')
      for (const increment of await archive.read(next.ref)) if (increment.number > last) await keep(increment)
    }
  }
  await flush()
  return names[0] ?? ''
}

async function firstIntact(
  { archive }: ArchiveLayout,
  refs: readonly IncrementRef[],
): Promise<{ readonly ref: IncrementRef; readonly increment: Increment } | null> {
  for (const ref of refs) {
    const increment = await readIncrement(archive, ref).catch(ignoreDamage)
    if (increment !== null) return { ref, increment }
  }
  return null
}

/** A superseded series may hold events that the cluster has lost, or those of a copy of the cluster. */
async function checkOwnHistory(increment: Increment | null, { copy, signal }: RepairContext): Promise<void> {
  for (const [partition, end] of increment?.ends ?? [])
    if (!(await copy.has(partition, end, signal)))
      throw cannotRepair('it belongs to a history that the nodes do not have')
}

async function salvageExtent(
  extent: Extent,
  { store, layout, signal }: RepairContext,
): Promise<readonly Increment[]> {
  const object = layout.archive
    .objects(extent.series)
    .holding(extent.first)
    .find(({ name }) => name === extent.name)
  const bytes = object === undefined ? null : await store.read(object.name, signal)
  if (object === undefined || bytes === null) return []
  const increments = await salvageObject(bytes, object)
  return increments.filter(({ number }) => extent.first <= number && number <= extent.last)
}

/** Where the partitions end just before an increment. */
async function endsBefore(next: Increment, name: string): Promise<Targets> {
  const begun = new Map<number, { readonly index: number }>()
  for await (const { partition, entries } of framesOf(next, name))
    if (entries[0] !== undefined && !begun.has(partition))
      begun.set(partition, { index: entries[0].index - 1 })
  return new Map([...next.ends, ...begun])
}

/** Reads the entries between `from` and `targets` from the nodes, in exactly `count` pieces. The last pieces may be empty. */
async function* readPieces(init: {
  readonly from: Ends | undefined
  readonly targets: Targets
  readonly count: number
  readonly copy: Pick<LogCopy, 'entries'>
  readonly signal: AbortSignal
}): AsyncGenerator<{ readonly frames: readonly Buffer[]; readonly ends: Ends }, void, undefined> {
  const ends = new Map<number, End>(init.from)
  let left = init.count
  let frames: Buffer[] = []
  let bytes = 0
  for (const [partition, target] of init.targets) {
    const after = ends.get(partition)
    if ((after?.index ?? 0) >= target.index) continue
    for await (const page of init.copy.entries(partition, target.index, init.signal, after)) {
      const entries = page.map(entry => (entry.index === target.index ? withHash(entry, target.hash) : entry))
      const end = entries.at(-1)
      if (end === undefined) continue
      const frame = frameOf(partition, entries)
      frames.push(frame)
      bytes += frame.length
      ends.set(partition, { index: end.index, hash: Uint8Array.from(end.hash) })
      if (bytes >= incrementBytesTarget && left > 1) {
        yield { frames, ends: new Map(ends) }
        left -= 1
        frames = []
        bytes = 0
      } else if (bytes > 4 * incrementBytesTarget)
        throw cannotRepair('its events do not fit into its increments')
    }
  }
  for (; left > 0; left -= 1) yield { frames: frames.splice(0), ends }
}

/** Gives an entry within a run of removed entries its hash back, where a header has recorded it. */
const withHash = (entry: Entry, hash: Uint8Array | undefined): Entry =>
  hash === undefined || !isWithinRun(entry)
    ? entry
    : { ...entry, hash, payload: Uint8Array.from([...entry.payload, ...hash]) }

async function writeObject(increments: readonly Increment[], init: RepairContext): Promise<string> {
  const { store, signal } = init
  const name = nameOf({ first: increments[0]?.number ?? 0, last: increments.at(-1)?.number ?? 0 }, init)
  const bytes = encodeObject(increments)
  await store.create(name, bytes, signal)
  if ((await store.read(name, signal))?.equals(bytes) === true) return name
  throw new GlynError('UNAVAILABLE', `the new object ${name} was not stored correctly`)
}

function nameOf(span: Span, { layout: { archive }, extents: [{ series }], clock }: RepairContext): string {
  const of = { cluster: archive.cluster, series }
  const earlierMs = lastRepairMs(archive.objects(series).holding(span.first))
  const name = `${objectName(of, span)}.${Math.max(Math.floor(clock.wallTime()), earlierMs + 1)}`
  // Release 0.4.0 reads the start of a later series from the object that is listed first, and tries no other. One more zero sorts first.
  return series > 1 && span.first === 1 ? name.replace(seriesPrefix(of), `${seriesPrefix(of)}0`) : name
}
