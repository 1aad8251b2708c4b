// One attempt to download some blocks. Each block is looked for in three steps: at the increment that this node has recorded, in
// every series of a fresh listing, and in the intact parts of damaged objects.
import type { Clock } from '../../../core/clock.ts'
import { type GlynError, hasCode } from '../../../core/errors.ts'
import type { OffloadedBlock } from '../../../core/history/history-offloaded.ts'
import type { ArchivableBlocks } from '../../../store/archivable.ts'
import { type ArchiveReader, damagedIncrementOf, ignoreDamage } from '../format/archive-series.ts'
import type { IncrementRef } from '../format/increment.ts'
import type { ReadOnlyStore } from '../locations/read-queue.ts'
import { salvagingReader } from '../restore/salvaging-reader.ts'
import type { CachedListing } from './cached-listing.ts'
import type { DamagedBlocks } from './damaged-blocks.ts'
import { blocksFrom, byArchiveOrder, candidateStartsFor, missingEntriesError } from './find-blocks.ts'
import { salvageBlocks } from './salvage-blocks.ts'
import { cacheWithoutDeleted, type VerifiedBlock, verifyChain, withEndHash } from './verified-blocks.ts'

/** Limits the size of a write, because it blocks other writes to the disk. */
const blocksPerWrite = 16

export interface DownloadContext {
  readonly archive: ReadOnlyStore
  readonly clock: Clock
  readonly blocks: Pick<ArchivableBlocks, 'keep' | 'entriesLeft' | 'hadCommand'>
  readonly listing: CachedListing
  readonly damaged: DamagedBlocks
  readonly closed: AbortSignal
  /** Called with an increment whose object is missing or damaged. */
  readonly onDamage?: (ref: IncrementRef) => void
}

/** Stores the blocks in the local cache. Throws at the first block that cannot be found, after storing those found before. */
export async function downloadBlocks(
  context: DownloadContext,
  blocks: readonly OffloadedBlock[],
): Promise<void> {
  await new BlockDownload(context, await context.listing.open(), blocks).run()
}

/** A block moves from `#missing` to `#verified`, and from there to the local store. */
class BlockDownload {
  readonly #context: DownloadContext
  readonly #missing: OffloadedBlock[]
  readonly #verified: VerifiedBlock[] = []
  #reader: ArchiveReader
  /** A download lists the archive again at most once. */
  #hasRelisted = false

  constructor(context: DownloadContext, reader: ArchiveReader, blocks: readonly OffloadedBlock[]) {
    this.#context = context
    this.#reader = reader
    this.#missing = blocks.toSorted(byArchiveOrder)
  }

  async run(): Promise<void> {
    try {
      for (let [block] = this.#missing; block !== undefined; [block] = this.#missing) {
        const error = await this.#readRecorded(block)
        if (error === null) continue
        // The block's object may have been damaged or deleted, and its entries copied again since then.
        await this.#searchAllSeries(block)
        if (this.#missing.includes(block)) await this.#salvage(block, error)
      }
    } finally {
      // Store the blocks fetched so far, since a retry may need no others.
      if (this.#verified.length > 0) await this.#store()
    }
  }

  /** Reads from the block's recorded increment, and takes other missing blocks on the way. Returns why the block is still missing, or null. */
  async #readRecorded(block: OffloadedBlock): Promise<GlynError | null> {
    const { clock, onDamage } = this.#context
    const from = recordedStart(block)
    let damage: GlynError | undefined
    try {
      await this.#take(blocksFrom(this.#reader, { from, blocks: this.#missing, clock }))
    } catch (error) {
      if (!hasCode(error, 'FILE_DAMAGED')) throw error
      damage = error
      const ref = damagedIncrementOf(error)
      if (ref !== undefined) onDamage?.(ref)
    }
    return this.#missing.includes(block) ? (damage ?? missingEntriesError(block, from)) : null
  }

  async #searchAllSeries(block: OffloadedBlock): Promise<void> {
    const { clock, listing } = this.#context
    // The cached listing may be older than the end of the block.
    if (!this.#hasRelisted) listing.expire()
    this.#hasRelisted = true
    this.#reader = await listing.open()
    for (const from of await candidateStartsFor(this.#reader, block)) {
      const blocks = [{ ...block, series: from.series, increment: from.number }]
      // A later series may branch off inside the block and lack the rest of it. In that case, follow the path from
      // before that series started.
      for (const series = [...this.#reader.series()]; series.includes(from.series); series.pop()) {
        try {
          await this.#take(blocksFrom({ ...this.#reader, series: () => series }, { from, blocks, clock }))
          if (!this.#missing.includes(block)) return
        } catch (error) {
          if (!hasCode(error, 'FILE_DAMAGED')) throw error
        }
      }
    }
  }

  /** A block is verified by its own hash, so the intact parts of a damaged object can serve it. Throws `error` if they do not. */
  async #salvage(block: OffloadedBlock, error: GlynError): Promise<void> {
    const { archive, closed, damaged } = this.#context
    // An empty archive may be an unmounted folder. Retrying that is cheap, so it is not recorded as damage.
    if (this.#reader.series().length === 0) throw error
    // The blocks that begin in the same increment are settled together, because each search downloads the damaged object several times.
    const neighbors = this.#missing.filter(
      ({ series, increment }) => series === block.series && increment === block.increment,
    )
    const salvaging = salvagingReader(this.#reader, { store: archive, signal: closed })
    await this.#take(salvageBlocks(salvaging, recordedStart(block), neighbors)).catch(ignoreDamage)
    for (const neighbor of neighbors)
      if (this.#missing.includes(neighbor)) damaged.add(neighbor.number, error)
    if (this.#missing.includes(block)) throw error
  }

  async #take(found: ReturnType<typeof blocksFrom>): Promise<void> {
    const { archive, blocks } = this.#context
    for await (const { block, entries } of found) {
      const verified = verifyChain(block, withEndHash(block, entries, blocks), archive.location)
      const index = this.#missing.findIndex(({ number }) => number === block.number)
      this.#missing.splice(index, 1)
      this.#verified.push({ number: block.number, entries: verified })
      if (this.#verified.length >= blocksPerWrite) await this.#store()
    }
  }

  async #store(): Promise<void> {
    const { blocks, damaged } = this.#context
    const batch = this.#verified.splice(0)
    try {
      await cacheWithoutDeleted(batch, blocks)
      for (const { number } of batch) damaged.delete(number)
    } catch (error) {
      if (hasCode(error, 'STORE_CORRUPT')) for (const { number } of batch) damaged.add(number, error)
      throw error
    }
  }
}

const recordedStart = ({ series, increment }: OffloadedBlock): IncrementRef => ({ series, number: increment })
