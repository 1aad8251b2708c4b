// The result of verifying and repairing an archive on command.

/** An archive object that was missing or damaged, and whose events were written again. */
export interface RepairedArchiveObject {
  /** The name of the object within the archive. For a gap, the name that one object with all missing increments would have. */
  readonly name: string
  /** What was wrong with the object. */
  readonly problem: string
  /** The object that now holds the events. If a large gap needed several objects, this is the first. */
  readonly newName: string
}

/** An archive object that is still missing, damaged or unreadable. */
export interface DamagedArchiveObject {
  /** The name of the object within the archive. */
  readonly name: string
  /** What is wrong with the object. */
  readonly problem: string
  /** Why it was not repaired. */
  readonly reason: string
  /** True if a later series replaces the object. The newest restore point does not need it, but some earlier ones do. */
  readonly isSuperseded: boolean
}

/** What `glyn-node archive repair` found and did. */
export interface ArchiveRepairReport {
  /** The URL of the archive, without credentials. */
  readonly location: string
  /** The number of objects that were checked, including damaged and missing ones. @count */
  readonly checked: number
  readonly repaired: readonly RepairedArchiveObject[]
  readonly damaged: readonly DamagedArchiveObject[]
  /** The number of objects that were not checked because they are in a cold storage class, such as GLACIER. @count */
  readonly cold: number
}

/** How far a repair has read the archive. */
export interface ArchiveRepairProgress {
  /** The number of objects that were checked or skipped so far. @count */
  readonly done: number
  /** The number of objects in the archive. It can change while the cluster writes and merges objects. @count */
  readonly total: number
}

/** Options of a repair. */
export interface ArchiveRepairOptions {
  /** Cancels the repair. Objects that were repaired by then stay repaired. */
  readonly signal?: AbortSignal | undefined
  /** Called after each object. */
  readonly onProgress?: ((progress: ArchiveRepairProgress) => void) | undefined
}
