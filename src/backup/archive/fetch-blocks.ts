// Brings blocks back whose events rest in the archive only. What comes is proven by the hashes that this node has kept.
import { invariant } from '../../core/assert.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError, hasCode } from '../../core/errors.ts'
import { formatDuration } from '../../core/format.ts'
import type { ElsewhereBlock } from '../../core/history-elsewhere.ts'
import type { Log } from '../../core/log.ts'
import type { Entry } from '../../raft/entry.ts'
import type { ArchivableBlocks, FetchedBlock } from '../../store/archivable.ts'
import { encodeBlock } from '../../store/block.ts'
import { hashEntry } from '../../store/hash-entry.ts'
import { isWithinRun } from '../../store/removed-entry.ts'
import { createOneAtATime, nextTurn, withHardDeadline } from '../../time/waiting.ts'
import { type ArchiveReader, damagedPlaceOf, forwards, ignoreDamage, readArchive } from './archive-series.ts'
import type { ReadOnlyStore } from './archive-turns.ts'
import { framesOf, type Increment, type Place } from './increment.ts'
import { salvageBlocks } from './salvage-blocks.ts'
import { salvagingReader } from './salvaging-reader.ts'

/** Whoever waits for old events is told after this long that they cannot be had now. What was begun goes on, for the next who asks. */
const waitMsMax = 10_000
/** An object of up to 32 MB, and the list of all: who reads old events wants more of them soon. */
const rememberedMs = 60_000
/** What has failed is tried again, also when nobody waits for it any more: else `status` would name a problem that is gone. */
const againMs = 10_000
/** Damage seldom ends by itself, and each attempt reads whole objects, which a bucket charges for: the pause doubles up to this. */
const damagedMsMax = 300_000
/** Fetches under way and waiting. */
const fetchesMax = 100
/** Written at once: others wait for the disk meanwhile. */
const blocksPerWrite = 16

export interface BlockFetch {
  /** Resolves when the blocks are here. Rejects with UNAVAILABLE, which names the archive and what is wrong with it. */
  fetch(blocks: readonly ElsewhereBlock[]): Promise<void>
  /** Why the last fetch failed, or that it is overdue. Null: it succeeded. */
  problem(): string | null
}

export function createBlockFetch(init: {
  readonly archive: ReadOnlyStore
  readonly clock: Clock
  readonly log: Log
  readonly cluster: () => string
  readonly blocks: Pick<ArchivableBlocks, 'keep' | 'entriesLeft' | 'hadCommand'>
  readonly closed: AbortSignal
  /** Called with the place of a missing or damaged object. */
  readonly onDamage?: (place: Place) => void
  /** The archive that the events were offloaded to, if that may be another one than `archive`. */
  readonly offloadedTo?: () => string
  readonly waitMsMax?: number
  readonly againMs?: number
}): BlockFetch {
  const { archive, clock, log, closed, againMs: firstPauseMs = againMs } = init
  /** By number. */
  const underWay = new Map<number, Promise<void>>()
  /** By number: blocks that were not whole there, or met a damaged page here. Until then, whoever wants one is told so without another look. */
  const damaged = new Map<
    number,
    { readonly why: string; readonly pauseMs: number; readonly untilMs: number; readonly isLost: boolean }
  >()
  const turns = createOneAtATime()
  let waiting = 0
  let problem: string | null = null
  /** It is of the whole archive, and not of some blocks. */
  let isAway = false
  let reader: ArchiveReader | undefined
  let forget: () => void = () => {}
  let cancelAgain: () => void = () => {}
  closed.addEventListener('abort', () => forget(), { once: true })
  closed.addEventListener('abort', () => cancelAgain(), { once: true })

  async function open(): Promise<ArchiveReader> {
    reader ??= rememberingObject(await readArchive(archive, init.cluster(), closed))
    forget()
    forget = clock.after(rememberedMs, () => {
      reader = undefined
    })
    return reader
  }

  async function fetchAll(blocks: readonly ElsewhereBlock[]): Promise<void> {
    let opened = await open()
    let isListedAgain = false
    const left = [...blocks].sort(byPlace)
    const ready: ProvenBlock[] = []
    const write = (): Promise<void> => keep(ready.splice(0))
    const take = async (found: ReturnType<typeof blocksFrom>): Promise<void> => {
      for await (const { block, entries } of found) {
        const proven = chained(block, withEnd(block, entries, init.blocks), archive.location)
        left.splice(
          left.findIndex(({ number }) => number === block.number),
          1,
        )
        ready.push({ number: block.number, entries: proven })
        if (ready.length >= blocksPerWrite) await write()
      }
    }
    try {
      for (let [first] = left; first !== undefined; [first] = left) {
        const from = { series: first.series, number: first.increment }
        let fault: GlynError | undefined
        try {
          await take(blocksFrom(opened, { from, blocks: left, clock }))
        } catch (error) {
          if (!hasCode(error, 'FILE_DAMAGED')) throw error
          fault = error
          const place = damagedPlaceOf(error)
          if (place !== undefined) init.onDamage?.(place)
        }
        // Something was damaged or deleted there, and copied again since.
        if (left.includes(first)) await takeAnywhere(first, fault ?? lacking(first, from))
      }
    } finally {
      // Whoever asks again may need no more than these.
      if (ready.length > 0) await write()
    }

    async function takeAnywhere(block: ElsewhereBlock, error: GlynError): Promise<void> {
      // The list that is remembered may be older than the end of the block.
      if (!isListedAgain) reader = undefined
      isListedAgain = true
      opened = await open()
      for (const from of await placesFor(opened, block)) {
        // A later series may turn off within the block, and lack its rest: then the way is the one before that series was begun.
        for (const all = [...opened.series()]; all.includes(from.series); all.pop()) {
          const within = { ...opened, series: () => all }
          try {
            const blocks = [{ ...block, series: from.series, increment: from.number }]
            await take(blocksFrom(within, { from, blocks, clock }))
            if (!left.includes(block)) return
          } catch (again) {
            if (!hasCode(again, 'FILE_DAMAGED')) throw again
          }
        }
      }
      // Where nothing is mounted, it costs nothing to look again.
      if (opened.series().length === 0) throw error
      // A block is verified by its own hash, so the intact parts of a damaged object can serve it. The blocks that begin in the same increment are
      // settled with it, because each search above downloads the damaged object several times.
      const from = { series: block.series, number: block.increment }
      const neighbors = left.filter(one => one.series === from.series && one.increment === from.number)
      const salvaging = salvagingReader(opened, { store: archive, signal: closed })
      await take(salvageBlocks(salvaging, from, neighbors)).catch(ignoreDamage)
      for (const one of neighbors) if (left.includes(one)) noteDamage(one.number, error)
      if (left.includes(block)) throw error
    }
  }

  function noteDamage(number: number, { message: why, code }: GlynError): void {
    const before = damaged.get(number)?.pauseMs
    const pauseMs = before === undefined ? firstPauseMs : Math.min(2 * before, damagedMsMax)
    damaged.set(number, { why, pauseMs, untilMs: clock.now() + pauseMs, isLost: code === 'FILE_DAMAGED' })
  }

  async function keep(blocks: readonly ProvenBlock[]): Promise<void> {
    try {
      await keepLeft(blocks, init.blocks)
      for (const { number } of blocks) damaged.delete(number)
    } catch (error) {
      if (hasCode(error, 'STORE_CORRUPT')) for (const { number } of blocks) noteDamage(number, error)
      throw error
    }
  }

  const damageAmong = (blocks: readonly ElsewhereBlock[]) =>
    blocks
      .map(({ number }) => damaged.get(number))
      .find(one => one !== undefined && one.untilMs > clock.now())

  async function run(blocks: readonly ElsewhereBlock[]): Promise<void> {
    if (waiting >= fetchesMax)
      throw new GlynError('UNAVAILABLE', textOf(`${waiting} other reads are waiting for it`))
    waiting += 1
    try {
      await turns.run(() => fetchAll(blocks))
      problem = null
      isAway = false
    } catch (error) {
      reader = undefined
      const why = error instanceof Error ? error.message : String(error)
      if (problem !== why && !closed.aborted)
        log.warn({ location: archive.location }, `archive: old events cannot be read there: ${why}`)
      problem = why
      cancelAgain()
      const damage = damageAmong(blocks)
      isAway = damage === undefined
      if (!closed.aborted) cancelAgain = clock.after(damage?.pauseMs ?? firstPauseMs, () => begin(blocks))
      throw unavailable(why, error)
    } finally {
      waiting -= 1
    }
  }

  function begin(blocks: readonly ElsewhereBlock[]): void {
    const fresh = blocks.filter(({ number }) => !underWay.has(number))
    if (fresh.length === 0) return
    const fetching = run(fresh).finally(() => {
      for (const { number } of fresh) underWay.delete(number)
    })
    // Who waits for it is told; there may be nobody by then. Its failure is `problem`.
    fetching.catch(() => {})
    for (const { number } of fresh) underWay.set(number, fetching)
  }

  function textOf(why: string): string {
    const holder = init.offloadedTo?.() ?? archive.location
    const where = holder === archive.location ? 'there' : `from ${archive.location}`
    return `old events rest in the archive ${holder} only, and cannot be read ${where} now: ${why}`
  }
  /** One that `isArchiveFailure` knows. */
  const unavailable = (why: string, cause?: unknown, details: object = {}): GlynError =>
    new GlynError('UNAVAILABLE', textOf(why), { cause, details: { archive: archive.location, ...details } })

  return {
    problem: () => problem,
    async fetch(blocks) {
      // The first is the one that is read; the others may be wanted later.
      const damage = damageAmong(blocks.slice(0, 1))
      if (damage !== undefined) {
        throw unavailable(
          `${damage.why}; it is looked for again in ${formatDuration(Math.max(1000, damage.untilMs - clock.now()))}`,
          undefined,
          { isLost: damage.isLost },
        )
      }
      begin(blocks)
      const all = Promise.all(new Set(blocks.flatMap(({ number }) => underWay.get(number) ?? [])))
      const msMax = init.waitMsMax ?? waitMsMax
      await withHardDeadline(clock, msMax, () => all, {
        // One that is only slow is worth waiting for.
        late() {
          if (isAway && problem !== null) return unavailable(problem)
          const why = `it has not answered for ${msMax / 1000} s`
          problem ??= why
          return new GlynError('UNAVAILABLE', textOf(why))
        },
        outer: closed,
      })
    },
  }
}

const byPlace = (a: ElsewhereBlock, b: ElsewhereBlock): number =>
  a.series - b.series || a.increment - b.increment || a.partition - b.partition || a.firstIndex - b.firstIndex

/** Goes forwards from a place until it has the blocks that begin there, and others that lie on its way. */
async function* blocksFrom(
  archive: ArchiveReader,
  {
    from,
    blocks,
    clock,
  }: { readonly from: Place; readonly blocks: readonly ElsewhereBlock[]; readonly clock: Clock },
): AsyncGenerator<{ readonly block: ElsewhereBlock; readonly entries: readonly Entry[] }, void, undefined> {
  /** By partition, in order. The first of each is being gathered. */
  const wanted = new Map<number, ElsewhereBlock[]>()
  for (const block of [...blocks].sort((a, b) => a.firstIndex - b.firstIndex))
    wanted.set(block.partition, [...(wanted.get(block.partition) ?? []), block])
  const gathered = new Map<number, Entry[]>()
  const isBegun = ({ series, increment }: ElsewhereBlock, place: Place): boolean =>
    series < place.series || (series === place.series && increment <= place.number)
  for await (const { place, increment } of forwards(archive, from)) {
    // The rest is far away: it is looked for by itself.
    const isNear = [...wanted.values()].some(([block]) => block !== undefined && isBegun(block, place))
    if (!isNear && gathered.size === 0) return
    for await (const { partition, entries } of framesOf(increment, archive.cluster)) {
      const queue = wanted.get(partition) ?? []
      for (const entry of entries) {
        const [block] = queue
        if (block === undefined) break
        if (entry.index < block.firstIndex) continue
        const own = gathered.get(partition) ?? []
        gathered.set(partition, own)
        if (entry.index !== block.firstIndex + own.length) throw lacking(block, place)
        own.push(entry)
        if (entry.index < block.lastIndex) continue
        queue.shift()
        gathered.delete(partition)
        yield { block, entries: own }
      }
      await nextTurn(clock)
    }
  }
  const [rest] = [...wanted.values()].flat()
  if (rest !== undefined) throw lacking(rest, from)
}

/** In each series, the newest first: where the object begins that has the first entry of the block, if that series has it. */
async function placesFor(
  archive: ArchiveReader,
  { partition, firstIndex }: ElsewhereBlock,
): Promise<readonly Place[]> {
  const places: Place[] = []
  for (const series of archive.series().toReversed()) {
    const objects = archive.objects(series)
    let low = 0
    for (let high = objects.length; low < high; ) {
      const middle = Math.floor((low + high) / 2)
      const object = objects[middle]
      const ends = object && (await archive.first(series, object).catch(ignoreDamage))?.ends
      if ((ends?.get(partition)?.index ?? 0) < firstIndex) low = middle + 1
      else high = middle
    }
    const object = objects[Math.max(0, low - 1)]
    if (object !== undefined) places.push({ series, number: object.first })
  }
  return places
}

const lacking = (
  { partition, firstIndex, lastIndex }: ElsewhereBlock,
  { series, number }: Place,
): GlynError =>
  new GlynError(
    'FILE_DAMAGED',
    `the entries ${firstIndex} to ${lastIndex} of partition ${partition} are not where they were, from increment ${number} of series ${series} on`,
  )

/**
 * What was copied again from a node with other blocks may have a run of removed entries across the end of this one, and no hash there. Then the
 * command that the entry remembers has to be one of this block, and it gets the hash that was kept.
 */
function withEnd(
  block: ElsewhereBlock,
  found: readonly Entry[],
  blocks: Pick<ArchivableBlocks, 'hadCommand'>,
): readonly Entry[] {
  const last = found.at(-1)
  if (last === undefined || !isWithinRun(last) || !blocks.hadCommand(block.number, last)) return found
  return found.with(-1, { ...last, payload: Uint8Array.from([...last.payload, ...block.hash]) })
}

/** With their hashes. Throws FILE_DAMAGED for entries that do not lead to the hash that was kept. */
function chained(block: ElsewhereBlock, found: readonly Entry[], location: string): readonly Entry[] {
  const { partition, firstIndex, lastIndex } = block
  let hash = block.previousHash
  const entries = found.map(entry => {
    hash = hashEntry(hash, entry)
    return { ...entry, hash }
  })
  if (Buffer.compare(hash, block.hash) === 0) return entries
  throw new GlynError(
    'FILE_DAMAGED',
    `${location}: the entries ${firstIndex} to ${lastIndex} of partition ${partition} there are not those that this node had`,
  )
}

interface ProvenBlock {
  readonly number: number
  readonly entries: readonly Entry[]
}

/**
 * The archive keeps what was deleted since. It is not written here again, nor sent to other replicas. A deletion takes its blocks out of the cache;
 * one that was on its way to the disk before these has not found them there, so they are written once more.
 */
async function keepLeft(
  blocks: readonly ProvenBlock[],
  store: Pick<ArchivableBlocks, 'keep' | 'entriesLeft'>,
): Promise<void> {
  const left = ({ number, entries }: ProvenBlock): ProvenBlock => ({
    number,
    entries: store.entriesLeft(entries),
  })
  for (let due = blocks.map(left); due.length > 0; ) {
    await store.keep(due.map(encode))
    due = due.flatMap(kept => {
      const now = left(kept)
      return now.entries.some(({ kind }, at) => kind !== kept.entries[at]?.kind) ? now : []
    })
  }
}

function encode({ number, entries }: ProvenBlock): FetchedBlock {
  const encoded = encodeBlock(entries, Number.POSITIVE_INFINITY)
  invariant(encoded !== null, () => `block ${number} came back without entries`)
  return { number, ...encoded }
}

/** Who reads on wants the same object again. */
function rememberingObject(archive: ArchiveReader): ArchiveReader {
  let last: { readonly series: number; readonly increments: readonly Increment[] } | undefined
  return {
    ...archive,
    async read(place) {
      const isThere =
        last?.series === place.series && last.increments.some(({ number }) => number === place.number)
      if (last !== undefined && isThere) return last.increments
      last = undefined
      const increments = await archive.read(place)
      last = { series: place.series, increments }
      return increments
    },
  }
}
