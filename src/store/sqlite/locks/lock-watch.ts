// Decides whether a node still has its own lock on a database. Linux serves its list of locks page by page, so a read
// can skip a line while other programs take and release locks. A listed lock is therefore certain, and a missing one
// needs confirmation.

/** `suspected` lasts for one check, because a single check may fall between two locks. */
type LockState = 'unknown' | 'intact' | 'suspected' | 'dropped'

/** The number of consecutive reads that must all lack the lock for one check to count it as missing. */
const confirmingReads = 8

/**
 * Returns a function that checks one database, and is meant to be called periodically. `report` receives the first
 * finding and every change. `readHolders` returns the processes that the OS lists as holding a lock on the database.
 */
export function createLockWatch(init: {
  readonly nodePid: number
  readonly keeperPid: number
  readonly readHolders: () => ReadonlySet<number>
  readonly report: (finding: 'intact' | 'dropped') => void
}): () => void {
  const { nodePid, keeperPid, readHolders, report } = init
  let state: LockState = 'unknown'
  let reported: 'intact' | 'dropped' | undefined

  function observe(reads: number): 'listed' | 'missing' | 'hidden' {
    for (let read = 0; read < reads; read += 1) {
      const holders = readHolders()
      if (holders.has(nodePid)) return 'listed'
      // If the keeper cannot see its own lock, the OS does not expose locks, or this read is incomplete.
      if (!holders.has(keeperPid)) return 'hidden'
    }
    return 'missing'
  }

  return () => {
    const seen = observe(state === 'dropped' ? 1 : confirmingReads)
    if (seen === 'hidden') return
    if (seen === 'listed') state = 'intact'
    else state = state === 'suspected' || state === 'dropped' ? 'dropped' : 'suspected'
    if (state === 'suspected' || state === reported) return
    reported = state
    report(state)
  }
}
