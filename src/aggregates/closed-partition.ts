// Closes a partition briefly while a restore point is made. Client commands continue, but commands that nodes send
// automatically wait. See `restore-points.ts` for the reason.
import { GlynError } from '../core/errors.ts'
import type { Leadership } from './leaderships.ts'

export interface ClosedPartition {
  /** Resolves when the partition reopens or this node stops leading it. */
  readonly opened: Promise<void>
  /** Resolves once everything proposed before the call is committed. */
  settled(): Promise<void>
  /** Returns the commit index. Throws UNAVAILABLE if the partition has reopened. */
  index(): number
  /**
   * Resolves once a quorum confirms that no other node has led the partition since it closed. Throws UNAVAILABLE if it
   * has reopened, and any error of a read.
   */
  confirm(): Promise<void>
  open(): void
}

export function closePartition(leadership: Leadership): ClosedPartition {
  const { partition, journal } = leadership
  const { commits } = journal
  if (commits === undefined)
    throw new GlynError('INVALID_ARGUMENT', 'a partition is closed only where nobody else writes to it')
  if (leadership.closed !== undefined)
    throw new GlynError('UNAVAILABLE', `partition ${partition} is closed for another restore point`)
  const { promise, resolve } = Promise.withResolvers<void>()
  const checkClosed = (): void => {
    if (leadership.closed !== closed)
      throw new GlynError(
        'UNAVAILABLE',
        `partition ${partition} was reopened before the restore point was complete`,
      )
  }
  const closed: ClosedPartition = {
    opened: promise,
    settled: commits.settled,
    index() {
      checkClosed()
      return commits.index()
    },
    async confirm() {
      checkClosed()
      await journal.head()
      checkClosed()
    },
    open() {
      if (leadership.closed === closed) leadership.closed = undefined
      resolve()
    },
  }
  leadership.closed = closed
  return closed
}
