// Encodes and verifies committed entries that one replica sends to another in bulk. They only ever extend a log. The
// hash chain from the last local entry through every sent entry proves that they are unchanged and belong to this log.
import { type PbfReader, PbfWriter } from 'pbf'
import { GlynError, messageOf } from '../core/errors.ts'
import type { CommandRecord } from '../core/events/record.ts'
import { type ConfigurationEntry, decodeConfiguration } from '../raft/configuration.ts'
import { type Entry, genesisHash, isKnownHash, unknownHash } from '../raft/entry.ts'
import type { CommittedEnd, HardState, LogReader } from '../raft/raft.ts'
import { emptyHardState } from './check-write.ts'
import { readEntry, writeEntry } from './entry-codec.ts'
import { findChainBreak } from './hash-chain.ts'
import { readProtobuf } from './read-protobuf.ts'
import { decodeRecord, isWithNext } from './record-codec.ts'
import { isWithinRun } from './removed-entry.ts'
import { hardStateAfter } from './sent-blocks.ts'
import type { LocalStore } from './store.ts'

export interface SentEntries {
  /**
   * The sender's term, which is at least the term in which the entries were committed. The receiver adopts it, so that
   * it refuses a deposed leader whose log contradicts them.
   */
  readonly term: number
  /** The term of the entry before the first one. */
  readonly previousTerm: number
  readonly entries: readonly Entry[]
}

/** The end of the receiver's log. `hash` is undefined within a run of removed entries. */
export interface LogEnd {
  readonly hardState: HardState
  readonly index: number
  readonly term: number | undefined
  readonly hash: Uint8Array | undefined
}

export interface CheckedEntries {
  readonly entries: readonly Entry[]
  /** The record of each entry, or null if it is no command. */
  readonly records: readonly (CommandRecord | null)[]
  /** The state of the log once the entries are appended. */
  readonly end: CommittedEnd
}

/** No log may end with such an entry: the rest of its command, or the hash of its run, is in the next one. */
export const needsNext = (entry: Entry): boolean =>
  entry.kind === 'command' ? isWithNext(entry.payload) : isWithinRun(entry)

/** Reads about `bytesMax` of the entries up to `throughIndex`, and ends where a log may end. */
export function readEntriesToSend(
  log: LogReader,
  range: { readonly afterIndex: number; readonly throughIndex: number; readonly bytesMax: number },
): readonly Entry[] {
  const { afterIndex, throughIndex, bytesMax } = range
  if (afterIndex >= throughIndex) return []
  const entries = [...log.entries(afterIndex + 1, throughIndex, bytesMax)]
  for (let last = entries.at(-1); last !== undefined && needsNext(last); last = entries.at(-1)) {
    const [next] = last.index < throughIndex ? log.entries(last.index + 1, last.index + 1, 1) : []
    if (next === undefined) return entries.slice(0, entries.findLastIndex(entry => !needsNext(entry)) + 1)
    entries.push(next)
  }
  return entries
}

export function encodeSentEntries({ term, previousTerm, entries }: SentEntries): Uint8Array {
  const writer = new PbfWriter()
  writer.writeVarintField(1, term)
  writer.writeVarintField(2, previousTerm)
  for (const entry of entries) writer.writeMessage(3, writeEntry, entry)
  return writer.finish()
}

function readSentEntries(reader: PbfReader): SentEntries {
  const found = { term: 0, previousTerm: 0, entries: [] as Entry[] }
  return reader.readFields((tag, result: typeof found) => {
    if (tag === 1) result.term = reader.readVarint()
    else if (tag === 2) result.previousTerm = reader.readVarint()
    else if (tag === 3) result.entries.push(readEntry(reader))
  }, found)
}

/** Counts the entries without decoding them. Throws INVALID_ARGUMENT if the bytes are malformed. */
export function countSentEntries(bytes: Uint8Array): number {
  let count = 0
  readProtobuf('a message with entries', bytes, reader =>
    reader.readFields(tag => {
      if (tag === 3) count += 1
    }, null),
  )
  return count
}

/**
 * Returns null if the entries do not continue the local log, as when that ends with entries of a deposed leader. Throws
 * STORE_CORRUPT if they are damaged or belong to another history.
 */
export function checkSentEntries(partition: number, bytes: Uint8Array, local: LogEnd): CheckedEntries | null {
  try {
    return check(readProtobuf('a message with entries', bytes, readSentEntries), local)
  } catch (cause) {
    throw new GlynError(
      'STORE_CORRUPT',
      `partition ${partition}: the entries after ${local.index} that another replica sent cannot be used: ${messageOf(cause)}`,
      { cause },
    )
  }
}

function check({ term, previousTerm, entries }: SentEntries, local: LogEnd): CheckedEntries | null {
  const [first] = entries
  const last = entries.at(-1)
  if (first === undefined || last === undefined || first.index !== local.index + 1) return null
  if (local.index > 0 && previousTerm !== local.term) return null
  const previousHash = local.index === 0 ? genesisHash : (local.hash ?? unknownHash)
  if (!isKnownHash(previousHash) && first.kind !== 'removed') return null
  if (needsNext(last)) throw new Error(`entry ${last.index} came without the entry that belongs to it`)
  const broken = findChainBreak({ index: local.index, hash: previousHash }, entries)
  if (broken !== null) throw new Error(`entry ${broken.index}: ${broken.reason}`)
  const configurations: ConfigurationEntry[] = []
  const records = entries.map(({ index, kind, payload }) => {
    if (kind === 'config') configurations.push({ index, configuration: decodeConfiguration(payload) })
    return kind === 'command' ? decodeRecord(payload) : null
  })
  const hardState = hardStateAfter(local.hardState, { ...last, term: Math.max(term, last.term) })
  return { entries, records, end: { newFrom: first.index, lastIndex: last.index, hardState, configurations } }
}

/** Implements `LocalStore.takeEntries` with an ordinary write, for a store that has no faster way. */
export async function writeSentEntries(
  store: Pick<LocalStore, 'log' | 'recover' | 'write'>,
  partition: number,
  bytes: Uint8Array,
): Promise<CommittedEnd | null> {
  const log = store.log(partition)
  const found = store.recover().find(one => one.partition === partition)
  const { lastIndex: index = 0, hardState = emptyHardState } = found ?? {}
  const local = { hardState, index, term: log.term(index), hash: log.hash(index) }
  const checked = checkSentEntries(partition, bytes, local)
  if (checked === null) return null
  const { entries, end } = checked
  const write = { partition, hardState: end.hardState, truncateFrom: null, entries }
  await store.write({ partitions: [write], snapshots: [], settings: {} })
  return end
}
