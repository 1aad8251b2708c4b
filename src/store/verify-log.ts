// Verifies a partition's hash chain and reports the first damaged entry.
import { isGlynError, messageOf } from '../core/errors.ts'
import { HistoryOffloaded, type OffloadedBlock } from '../core/history/history-offloaded.ts'
import { type Entry, genesisHash, unknownHash } from '../raft/entry.ts'
import type { LogReader } from '../raft/raft.ts'
import { type ChainEnd, findChainBreak } from './hash-chain.ts'

export interface LogFault {
  readonly index: number
  readonly reason: string
}

export interface VerifyOptions {
  readonly throughIndex: number
  /** Defaults to 1. The entry before it is trusted. */
  readonly fromIndex?: number
}

/** The size of one read, which bounds the memory and the time between yields. */
const stepBytesMax = 1024 * 1024

/**
 * Returns the hash to which the next entry is chained, or undefined if there is no such entry. Within a run of removed
 * entries, a placeholder suffices.
 */
export const hashAt = (log: LogReader, index: number): Uint8Array | undefined =>
  index === 0 ? genesisHash : (log.hash(index) ?? (log.term(index) === undefined ? undefined : unknownHash))

/**
 * Yields the last verified index about once per mebibyte, so that the caller can report progress or run other work.
 * Returns the first fault, or null.
 */
export function* verifyLog(log: LogReader, options: VerifyOptions): Generator<number, LogFault | null, void> {
  const { throughIndex, fromIndex = 1 } = options
  const hash = hashAt(log, fromIndex - 1)
  if (hash === undefined) return { index: fromIndex - 1, reason: 'it is missing' }
  for (let end: ChainEnd = { index: fromIndex - 1, hash }; end.index < throughIndex;) {
    const step = readStep(log, { from: end.index + 1, to: throughIndex })
    if (step.type === 'fault') return { index: step.index, reason: step.reason }
    if (step.type === 'elsewhere') end = { index: step.block.lastIndex, hash: step.block.hash }
    else {
      const broken = findChainBreak(end, step.entries)
      if (broken !== null) return { index: broken.index, reason: broken.reason }
      end = step.entries.at(-1) ?? end
    }
    yield Math.min(throughIndex, end.index)
  }
  return null
}

type Step =
  /** The entries are offloaded. They were verified in the archive before that. */
  | { readonly type: 'elsewhere'; readonly block: OffloadedBlock }
  | { readonly type: 'entries'; readonly entries: readonly Entry[] }
  | ({ readonly type: 'fault' } & LogFault)

/** Reads the next entries. If the read finds damage, it falls back to single entries to locate it. */
function readStep(log: LogReader, range: { readonly from: number; readonly to: number }): Step {
  const { from, to } = range
  const read = (last: number, bytesMax: number): Step => {
    const entries = log.entries(from, last, bytesMax)
    return entries.length === 0
      ? { type: 'fault', index: from, reason: 'it is missing' }
      : { type: 'entries', entries }
  }
  try {
    return read(to, stepBytesMax)
  } catch (error) {
    if (!isGlynError(error)) throw error
    try {
      return read(from, 1)
    } catch (cause) {
      const [block] = cause instanceof HistoryOffloaded ? cause.blocks : []
      if (block !== undefined) return { type: 'elsewhere', block }
      return { type: 'fault', index: from, reason: messageOf(cause) }
    }
  }
}
