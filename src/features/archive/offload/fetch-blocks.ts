// Fetches offloaded blocks from the archive, and verifies them against the hashes that this node has kept.
import { invariant } from '../../../core/assert.ts'
import type { Clock } from '../../../core/clock.ts'
import { GlynError, hasCode, messageOf } from '../../../core/errors.ts'
import { formatDuration } from '../../../core/format.ts'
import type { OffloadedBlock } from '../../../core/history-offloaded.ts'
import type { Log } from '../../../core/log.ts'
import type { Entry } from '../../../raft/entry.ts'
import type { ArchivableBlocks, FetchedBlock } from '../../../store/archivable.ts'
import { encodeBlock } from '../../../store/block.ts'
import { hashEntry } from '../../../store/hash-entry.ts'
import { isWithinRun } from '../../../store/removed-entry.ts'
import { createOneAtATime, nextTurn, withHardDeadline } from '../../../time/waiting.ts'
import {
  type ArchiveReader,
  damagedIncrementOf,
  ignoreDamage,
  readArchive,
  readIncrementsForward,
} from '../format/archive-series.ts'
import { framesOf, type Increment, type IncrementRef } from '../format/increment.ts'
import type { ReadOnlyStore } from '../locations/read-queue.ts'
import { salvagingReader } from '../restore/salvaging-reader.ts'
import { salvageBlocks } from './salvage-blocks.ts'

/** A read of offloaded events fails after this time. The fetch continues in the background, for the next read. */
const waitMsMax = 10_000
/**
 * How long the listing and the last object (up to 32 MB) stay cached, because a reader of old events usually needs more
 * soon.
 */
const cacheMs = 60_000
/**
 * A failed fetch is retried even if no caller is waiting. Otherwise `status` would keep reporting a problem that is
 * gone.
 */
const retryMsDefault = 10_000
/**
 * The maximum backoff for damaged blocks. Damage rarely resolves without a repair, and each attempt reads whole
 * objects, which a bucket charges for.
 */
const damagedMsMax = 300_000
/** The maximum number of running and queued fetches. */
const fetchesMax = 100
/** Limits the size of a write, because it blocks other writes to the disk. */
const blocksPerWrite = 16

export interface BlockFetch {
  /** Resolves when the blocks are available locally. Rejects with UNAVAILABLE, naming the archive and the cause. */
  fetch(blocks: readonly OffloadedBlock[]): Promise<void>
  /** Describes why the last fetch failed or is overdue. Returns null if it succeeded. */
  problem(): string | null
}

export function createBlockFetch(init: {
  readonly archive: ReadOnlyStore
  readonly clock: Clock
  readonly log: Log
  readonly cluster: () => string
  readonly blocks: Pick<ArchivableBlocks, 'keep' | 'entriesLeft' | 'hadCommand'>
  readonly closed: AbortSignal
  /** Called with an increment whose object is missing or damaged. */
  readonly onDamage?: (ref: IncrementRef) => void
  /** The archive that the events were offloaded to, if that may be another one than `archive`. */
  readonly offloadedTo?: () => string
  readonly waitMsMax?: number
  readonly retryMs?: number
}): BlockFetch {
  const { archive, clock, log, closed, retryMs: firstPauseMs = retryMsDefault } = init
  /** The running fetches, by block number. */
  const inFlight = new Map<number, Promise<void>>()
  /**
   * Blocks that are damaged in the archive or hit a corrupt page in the local store, by block number. Until `untilMs`,
   * a fetch fails without another attempt.
   */
  const damaged = new Map<
    number,
    { readonly why: string; readonly pauseMs: number; readonly untilMs: number; readonly isLost: boolean }
  >()
  const queue = createOneAtATime()
  let waiting = 0
  let problem: string | null = null
  /** True if the problem affects the whole archive rather than some blocks. */
  let isArchiveDown = false
  let reader: ArchiveReader | undefined
  let cancelExpiry: () => void = () => {}
  let cancelRetry: () => void = () => {}
  closed.addEventListener('abort', () => cancelExpiry(), { once: true })
  closed.addEventListener('abort', () => cancelRetry(), { once: true })

  async function open(): Promise<ArchiveReader> {
    reader ??= cacheLastObject(await readArchive(archive, init.cluster(), closed))
    cancelExpiry()
    cancelExpiry = clock.after(cacheMs, () => {
      reader = undefined
    })
    return reader
  }

  async function fetchAll(blocks: readonly OffloadedBlock[]): Promise<void> {
    let opened = await open()
    let isListedAgain = false
    const left = [...blocks].sort(byArchiveOrder)
    const ready: VerifiedBlock[] = []
    const write = (): Promise<void> => keep(ready.splice(0))
    const take = async (found: ReturnType<typeof blocksFrom>): Promise<void> => {
      for await (const { block, entries } of found) {
        const verified = verifyChain(block, withEndHash(block, entries, init.blocks), archive.location)
        left.splice(
          left.findIndex(({ number }) => number === block.number),
          1,
        )
        ready.push({ number: block.number, entries: verified })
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
          const ref = damagedIncrementOf(error)
          if (ref !== undefined) init.onDamage?.(ref)
        }
        // The block's object may have been damaged or deleted, and its entries copied again since then.
        if (left.includes(first)) await takeAnywhere(first, fault ?? missingEntriesError(first, from))
      }
    } finally {
      // Store the blocks fetched so far, since a retry may need no others.
      if (ready.length > 0) await write()
    }

    async function takeAnywhere(block: OffloadedBlock, error: GlynError): Promise<void> {
      // The cached listing may be older than the end of the block.
      if (!isListedAgain) reader = undefined
      isListedAgain = true
      opened = await open()
      for (const from of await candidateStartsFor(opened, block)) {
        // A later series may branch off inside the block and lack the rest of it. In that case, follow the path from
        // before that series started.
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
      // An empty archive may be an unmounted folder. Retrying that is cheap, so it is not recorded as damage.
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

  async function keep(blocks: readonly VerifiedBlock[]): Promise<void> {
    try {
      await cacheWithoutDeleted(blocks, init.blocks)
      for (const { number } of blocks) damaged.delete(number)
    } catch (error) {
      if (hasCode(error, 'STORE_CORRUPT')) for (const { number } of blocks) noteDamage(number, error)
      throw error
    }
  }

  const damageAmong = (blocks: readonly OffloadedBlock[]) =>
    blocks
      .map(({ number }) => damaged.get(number))
      .find(one => one !== undefined && one.untilMs > clock.now())

  async function run(blocks: readonly OffloadedBlock[]): Promise<void> {
    if (waiting >= fetchesMax)
      throw new GlynError('UNAVAILABLE', textOf(`${waiting} other reads are waiting for it`))
    waiting += 1
    try {
      await queue.run(() => fetchAll(blocks))
      problem = null
      isArchiveDown = false
    } catch (error) {
      reader = undefined
      const why = messageOf(error)
      if (problem !== why && !closed.aborted)
        log.warn({ location: archive.location }, `archive: old events cannot be read there: ${why}`)
      problem = why
      cancelRetry()
      const damage = damageAmong(blocks)
      isArchiveDown = damage === undefined
      if (!closed.aborted) cancelRetry = clock.after(damage?.pauseMs ?? firstPauseMs, () => begin(blocks))
      throw unavailable(why, error)
    } finally {
      waiting -= 1
    }
  }

  function begin(blocks: readonly OffloadedBlock[]): void {
    const fresh = blocks.filter(({ number }) => !inFlight.has(number))
    if (fresh.length === 0) return
    const fetching = run(fresh).finally(() => {
      for (const { number } of fresh) inFlight.delete(number)
    })
    // Waiting callers receive the error, and `problem` records it. There may be no caller left by then.
    fetching.catch(() => {})
    for (const { number } of fresh) inFlight.set(number, fetching)
  }

  function textOf(why: string): string {
    const holder = init.offloadedTo?.() ?? archive.location
    const where = holder === archive.location ? 'there' : `from ${archive.location}`
    return `old events rest in the archive ${holder} only, and cannot be read ${where} now: ${why}`
  }
  /** Creates an error that `isArchiveFailure` recognizes. */
  const unavailable = (why: string, cause?: unknown, details: object = {}): GlynError =>
    new GlynError('UNAVAILABLE', textOf(why), { cause, details: { archive: archive.location, ...details } })

  return {
    problem: () => problem,
    async fetch(blocks) {
      // Only the first block is needed now. The others are read-ahead.
      const damage = damageAmong(blocks.slice(0, 1))
      if (damage !== undefined) {
        throw unavailable(
          `${damage.why}; it is looked for again in ${formatDuration(Math.max(1000, damage.untilMs - clock.now()))}`,
          undefined,
          { isLost: damage.isLost },
        )
      }
      begin(blocks)
      const all = Promise.all(new Set(blocks.flatMap(({ number }) => inFlight.get(number) ?? [])))
      const msMax = init.waitMsMax ?? waitMsMax
      await withHardDeadline(clock, msMax, () => all, {
        // A slow archive is not reported as an archive failure, because waiting for it can still succeed.
        late() {
          if (isArchiveDown && problem !== null) return unavailable(problem)
          const why = `it has not answered for ${msMax / 1000} s`
          problem ??= why
          return new GlynError('UNAVAILABLE', textOf(why))
        },
        outer: closed,
      })
    },
  }
}

const byArchiveOrder = (a: OffloadedBlock, b: OffloadedBlock): number =>
  a.series - b.series || a.increment - b.increment || a.partition - b.partition || a.firstIndex - b.firstIndex

/**
 * Reads forward from an increment until it has the blocks that start there, and any other requested blocks that it
 * passes.
 */
async function* blocksFrom(
  archive: ArchiveReader,
  {
    from,
    blocks,
    clock,
  }: { readonly from: IncrementRef; readonly blocks: readonly OffloadedBlock[]; readonly clock: Clock },
): AsyncGenerator<{ readonly block: OffloadedBlock; readonly entries: readonly Entry[] }, void, undefined> {
  /** The requested blocks of each partition, in order. The first one is being collected. */
  const wanted = new Map<number, OffloadedBlock[]>()
  for (const block of [...blocks].sort((a, b) => a.firstIndex - b.firstIndex))
    wanted.set(block.partition, [...(wanted.get(block.partition) ?? []), block])
  const gathered = new Map<number, Entry[]>()
  const isBegun = ({ series, increment }: OffloadedBlock, ref: IncrementRef): boolean =>
    series < ref.series || (series === ref.series && increment <= ref.number)
  for await (const { ref, increment } of readIncrementsForward(archive, from)) {
    // The remaining blocks are far ahead, and are fetched separately.
    const isNear = [...wanted.values()].some(([block]) => block !== undefined && isBegun(block, ref))
    if (!isNear && gathered.size === 0) return
    for await (const { partition, entries } of framesOf(increment, archive.cluster)) {
      const queue = wanted.get(partition) ?? []
      for (const entry of entries) {
        const [block] = queue
        if (block === undefined) break
        if (entry.index < block.firstIndex) continue
        const own = gathered.get(partition) ?? []
        gathered.set(partition, own)
        if (entry.index !== block.firstIndex + own.length) throw missingEntriesError(block, ref)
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
  if (rest !== undefined) throw missingEntriesError(rest, from)
}

/** For each series, newest first, returns the start of the object that would hold the block's first entry. */
async function candidateStartsFor(
  archive: ArchiveReader,
  { partition, firstIndex }: OffloadedBlock,
): Promise<readonly IncrementRef[]> {
  const refs: IncrementRef[] = []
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
    if (object !== undefined) refs.push({ series, number: object.first })
  }
  return refs
}

const missingEntriesError = (
  { partition, firstIndex, lastIndex }: OffloadedBlock,
  { series, number }: IncrementRef,
): GlynError =>
  new GlynError(
    'FILE_DAMAGED',
    `the entries ${firstIndex} to ${lastIndex} of partition ${partition} are not where they were, from increment ${number} of series ${series} on`,
  )

/**
 * Restores the hash of a block's last entry. If a node with other block boundaries copied the entries again, a run of
 * removed entries can span the end of this block and have no hash there. If the entry refers to a command of this
 * block, it gets the hash that this node has kept.
 */
function withEndHash(
  block: OffloadedBlock,
  found: readonly Entry[],
  blocks: Pick<ArchivableBlocks, 'hadCommand'>,
): readonly Entry[] {
  const last = found.at(-1)
  if (last === undefined || !isWithinRun(last) || !blocks.hadCommand(block.number, last)) return found
  return found.with(-1, { ...last, payload: Uint8Array.from([...last.payload, ...block.hash]) })
}

/**
 * Returns the entries with their hashes. Throws FILE_DAMAGED if the chain does not end in the hash that this node has
 * kept.
 */
function verifyChain(block: OffloadedBlock, found: readonly Entry[], location: string): readonly Entry[] {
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

interface VerifiedBlock {
  readonly number: number
  readonly entries: readonly Entry[]
}

/**
 * Caches the blocks without the events that were deleted after they were archived, so that those events are neither
 * stored again nor sent to other replicas. A deletion evicts its blocks from the cache, but one that was queued before
 * this write cannot find them there. Such blocks are written again.
 */
async function cacheWithoutDeleted(
  blocks: readonly VerifiedBlock[],
  store: Pick<ArchivableBlocks, 'keep' | 'entriesLeft'>,
): Promise<void> {
  const left = ({ number, entries }: VerifiedBlock): VerifiedBlock => ({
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

function encode({ number, entries }: VerifiedBlock): FetchedBlock {
  const encoded = encodeBlock(entries, Number.POSITIVE_INFINITY)
  invariant(encoded !== null, () => `block ${number} came back without entries`)
  return { number, ...encoded }
}

/** Caches the last object, because sequential reads request it repeatedly. */
function cacheLastObject(archive: ArchiveReader): ArchiveReader {
  let last: { readonly series: number; readonly increments: readonly Increment[] } | undefined
  return {
    ...archive,
    async read(ref) {
      const isThere =
        last?.series === ref.series && last.increments.some(({ number }) => number === ref.number)
      if (last !== undefined && isThere) return last.increments
      last = undefined
      const increments = await archive.read(ref)
      last = { series: ref.series, increments }
      return increments
    },
  }
}
