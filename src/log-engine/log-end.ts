// Compares the ends of logs.
import type { LogEnd } from './log-store.ts'

export const isSameEnd = (one: LogEnd, other: LogEnd): boolean =>
  one.index === other.index && Buffer.compare(one.hash, other.hash) === 0

/** Copies the fields, so that the end does not keep an entry's payload in memory. */
export const endOf = ({ index, hash }: LogEnd): LogEnd => ({ index, hash })
