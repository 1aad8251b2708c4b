// Old events may rest in the archive only. Whoever reads them from the store of this node is refused, never given less: the error names
// what is missing, so that it can be fetched, and the read repeated.
import { GlynError, isGlynError } from './errors.ts'

/** Committed entries of one partition whose events this node has left to the archive. */
export interface ElsewhereBlock {
  /** Of the block in this store. */
  readonly number: number
  readonly partition: number
  readonly firstIndex: number
  readonly lastIndex: number
  /** Of the entry before the first, and of the last: they prove what comes back. */
  readonly previousHash: Uint8Array
  readonly hash: Uint8Array
  /** The increment of the archive that has the first of these entries; those after it may have the others. */
  readonly series: number
  readonly increment: number
}

/** Where nobody fetches what is missing, callers are told UNAVAILABLE. */
export class HistoryElsewhere extends GlynError {
  /** One at least; the one that was read first, and what its reader will want next. */
  readonly blocks: readonly ElsewhereBlock[]

  constructor(blocks: readonly ElsewhereBlock[], archive: string | undefined) {
    const [first] = blocks
    const place = archive === undefined ? 'the archive' : `the archive ${archive}`
    super(
      'UNAVAILABLE',
      `partition ${first?.partition}: the events of the entries ${first?.firstIndex} to ${first?.lastIndex} rest in ${place} only, and a running node reads them there`,
    )
    this.blocks = blocks
  }
}

/** Whether an error message says that offloaded events could not be fetched. Status keeps only the message of a reader's last error. */
export const isArchiveWait = (message: string | undefined): boolean =>
  /\brest in the archive (\S+ )?only, and /.test(message ?? '')

/** The advice for a query, handler, process manager or consumer that waits for offloaded events. */
export const archiveWaitAdvice =
  'it continues automatically when the archive delivers the events; check that the archive is reachable and undamaged'

/** The archive has failed to give them, here or on the node that was asked. */
export const isArchiveFailure = (error: unknown): boolean =>
  isGlynError(error) &&
  ((error.details as { readonly archive?: unknown } | undefined)?.archive !== undefined ||
    isArchiveFailure(error.cause))

/** The archive is reachable, but has no intact copy of the first block that was asked for. */
export const isLostInArchive = (error: unknown): boolean =>
  isGlynError(error) && (error.details as { readonly isLost?: boolean } | undefined)?.isLost === true
