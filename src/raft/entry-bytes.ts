// The size of an entry for the limits on messages, flow control and memory.
import type { Entry } from './entry.ts'

/** Accounts for index, term, kind, hash and framing, so that a flood of empty entries is bounded too. */
const overheadBytes = 64

export const entryBytes = (entry: Pick<Entry, 'payload'>): number => entry.payload.length + overheadBytes
