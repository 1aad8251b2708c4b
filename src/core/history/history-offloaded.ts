// Old events may be offloaded to the archive. A local read of such events fails instead of returning partial results.
// The error lists the missing blocks, so that the caller can fetch them and retry.
import { GlynError, isGlynError } from '../errors.ts'

/** A range of committed entries of one partition whose events this node has offloaded. */
export interface OffloadedBlock {
  /** The block's number in this store. */
  readonly number: number
  readonly partition: number
  readonly firstIndex: number
  readonly lastIndex: number
  /** The hashes of the entry before the block and of its last entry. They verify the fetched data. */
  readonly previousHash: Uint8Array
  readonly hash: Uint8Array
  /** The archive increment that holds the first entry. Later increments may hold the rest. */
  readonly series: number
  readonly increment: number
}

/** Callers see UNAVAILABLE unless a layer above fetches the missing blocks. */
export class HistoryOffloaded extends GlynError {
  /** Never empty. The block that was read comes first, followed by those that the reader will need next. */
  readonly blocks: readonly OffloadedBlock[]

  constructor(blocks: readonly OffloadedBlock[], archive: string | undefined) {
    const [first] = blocks
    const location = archive === undefined ? 'the archive' : `the archive ${archive}`
    super(
      'UNAVAILABLE',
      `partition ${first?.partition}: the events of the entries ${first?.firstIndex} to ${first?.lastIndex} rest in ${location} only, and a running node reads them there`,
      { fault: 'archive' },
    )
    this.blocks = blocks
  }
}

/** The advice for a query, handler, process manager or consumer that waits for offloaded events. */
export const archiveWaitAdvice =
  'it continues automatically when the archive delivers the events; check that the archive is reachable and undamaged'

/** Returns true if the archive failed to deliver events, on this node or on the node that served the request. */
export const isArchiveFailure = (error: unknown): boolean =>
  isGlynError(error) &&
  ((error.details as { readonly archive?: unknown } | undefined)?.archive !== undefined ||
    isArchiveFailure(error.cause))

/** The archive is reachable, but has no intact copy of the first block that was asked for. */
export const isLostInArchive = (error: unknown): boolean =>
  isGlynError(error) && (error.details as { readonly isLost?: boolean } | undefined)?.isLost === true
