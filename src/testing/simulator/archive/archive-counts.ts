/** How much of the archive a simulation has exercised. */
export interface ArchiveCounts {
  /** Values of `completeUntil` that were checked by a restore. */
  readonly claims: number
  /** Graceful stops whose final copy was checked. */
  readonly stops: number
  /** Subjects whose `forget` was reported as complete. */
  readonly forgotten: number
  readonly offloadedBlocks: number
  readonly fetchedBlocks: number
  readonly damagedObjects: number
}
