// The Raft log and its hash chain. It spans durable entries (read through the LogReader), entries being written, and
// entries that are only in memory.
//
//   1 ……………… durableIndex ……… handedIndex ……… lastIndex
//   on disk     | in the current write | not handed out yet
//
// Memory holds all entries above `durableIndex` or the commit index, which the leader's `uncommittedBytesMax` bounds.
// It also caches recent entries up to `recentBytesMax`, so that followers and readers that are nearly caught up need no
// disk reads.
import { invariant } from '../core/assert.ts'
import { type Entry, genesisHash, type HashEntry, isKnownHash } from './entry.ts'
import { entryBytes } from './entry-bytes.ts'
import type { LogEnd, LogReader } from './raft.ts'

/**
 * The cache size per partition that has other members. It holds a few hundred entries, about a second of a busy
 * partition. Followers with more lag are served from disk. A larger cache measurably slows garbage collection, which
 * copies surviving objects.
 */
const recentBytesMax = 64 * 1024
/** A partition without other members caches only its last few commits, which the local readers need. */
const loneRecentCommits = 4
const loneRecentBytesMin = 8 * 1024
/** The array is compacted when at least this many slots at its front, and half of all slots, are unused. */
const droppedSlotsMin = 256
/** Fills an unused slot, so that its former entry can be garbage collected immediately. */
const placeholder: Entry = { index: 0, term: 0, kind: 'noop', payload: new Uint8Array(0), hash: genesisHash }

export interface LogWrite {
  readonly truncateFrom: number | null
  readonly entries: readonly Entry[]
}

export interface TakenEntries {
  readonly truncatedFrom: number | null
  readonly appended: readonly Entry[]
}

export class RaftLog {
  readonly #reader: LogReader
  readonly #hashEntry: HashEntry
  /** The entries `#firstInMemory..#lastIndex`, preceded by `#dropped` unused slots. */
  #memory: Entry[] = []
  #dropped = 0
  #firstInMemory: number
  #memoryBytes = 0
  #loneBytesMax = loneRecentBytesMin
  #uncommittedBytes = 0
  #lastIndex: number
  #lastTerm: number
  #lastHash: Uint8Array
  readonly #formerEnd: LogEnd | null
  #commitIndex: number
  #durableIndex: number
  /** The last index that was handed to the driver for writing and is still part of the log. */
  #handedIndex: number
  #isWriting = false
  #hasReaders = true
  #truncateFrom: number | null = null

  constructor(init: {
    readonly reader: LogReader
    readonly hashEntry: HashEntry
    readonly lastIndex: number
    readonly commitIndex: number
    readonly formerEnd: LogEnd | null
  }) {
    const { lastIndex, commitIndex } = init
    invariant(
      commitIndex <= lastIndex,
      `the stored commit index ${commitIndex} lies beyond the last entry ${lastIndex}`,
    )
    this.#reader = init.reader
    this.#formerEnd = init.formerEnd
    this.#hashEntry = init.hashEntry
    this.#firstInMemory = lastIndex + 1
    this.#lastIndex = lastIndex
    this.#commitIndex = commitIndex
    this.#durableIndex = lastIndex
    this.#handedIndex = lastIndex
    this.#lastTerm = this.#storedTerm(lastIndex)
    this.#lastHash = this.#storedHash(lastIndex)
  }

  get lastIndex(): number {
    return this.#lastIndex
  }

  get lastTerm(): number {
    return this.#lastTerm
  }

  get commitIndex(): number {
    return this.#commitIndex
  }

  /** Entries up to this index are on disk and have no pending truncation. */
  get durableIndex(): number {
    return this.#durableIndex
  }

  /** Bytes of the `command` entries above the commit index that were appended since this replica started. */
  get uncommittedBytes(): number {
    return this.#uncommittedBytes
  }

  get hasUnwritten(): boolean {
    return this.#handedIndex < this.#lastIndex || this.#truncateFrom !== null
  }

  /** Returns undefined beyond the last entry, and 0 for index 0. */
  term(index: number): number | undefined {
    if (index === this.#lastIndex) return this.#lastTerm
    if (index > this.#lastIndex) return undefined
    return index >= this.#firstInMemory ? this.#inMemory(index).term : this.#storedTerm(index)
  }

  /** False until a replica that discarded its log has caught up with that log's end. */
  get isWhole(): boolean {
    const end = this.#formerEnd
    return end === null || compareEnds({ index: this.#lastIndex, term: this.#lastTerm }, end) >= 0
  }

  /**
   * Returns 0 or more if a log that ends at (lastTerm, lastIndex) is at least as up to date as this one is, or was
   * before it was discarded (Raft 5.4.1).
   */
  compare(other: { readonly lastTerm: number; readonly lastIndex: number }): number {
    const own = { index: this.#lastIndex, term: this.#lastTerm }
    const end = this.isWhole ? own : (this.#formerEnd ?? own)
    return compareEnds({ index: other.lastIndex, term: other.lastTerm }, end)
  }

  /**
   * Returns the last index at or below `index` whose term is at most `term`. This log may agree there with one that has
   * `term` at `index`. Terms never decrease along a log, so a binary search works.
   */
  lastAgreement(index: number, term: number): number {
    let low = 0
    let high = Math.min(index, this.#lastIndex)
    while (low < high) {
      const middle = Math.ceil((low + high) / 2)
      if ((this.term(middle) ?? 0) <= term) low = middle
      else high = middle - 1
    }
    return low
  }

  /** Creates and appends the leader's next entry. */
  append(draft: {
    readonly term: number
    readonly kind: Entry['kind']
    readonly payload: Uint8Array
  }): Entry {
    const { term, kind, payload } = draft
    const linked = { index: this.#lastIndex + 1, term, kind, payload }
    const entry = { index: linked.index, term, kind, payload, hash: this.#hashEntry(this.#lastHash, linked) }
    this.#push(entry)
    return entry
  }

  /**
   * Appends entries on a follower, whose log must match their predecessor. Matching entries are never truncated (rule
   * R4). The log is replaced from the first real conflict on.
   */
  take(entries: readonly Entry[]): TakenEntries {
    let known = 0
    for (const entry of entries) {
      if (this.term(entry.index) !== entry.term) break
      this.#checkSame(entry)
      known += 1
    }
    const appended = known === 0 ? entries : entries.slice(known)
    const [first] = appended
    if (first === undefined) return { truncatedFrom: null, appended }
    const truncatedFrom = first.index <= this.#lastIndex ? first.index : null
    if (truncatedFrom !== null) this.#truncate(truncatedFrom)
    for (const entry of appended) this.#link(entry)
    return { truncatedFrom, appended }
  }

  commitTo(index: number): void {
    if (index <= this.#commitIndex) return
    invariant(
      index <= this.#lastIndex,
      () => `index ${index} is said to be committed, but this log ends at ${this.#lastIndex}`,
    )
    const bytesBefore = this.#uncommittedBytes
    for (let at = Math.max(this.#commitIndex + 1, this.#firstInMemory); at <= index; at += 1) {
      this.#uncommittedBytes -= commandBytes(this.#inMemory(at))
    }
    this.#commitIndex = index
    const recentBytes = loneRecentCommits * (bytesBefore - this.#uncommittedBytes)
    this.#loneBytesMax = Math.min(recentBytesMax, loneRecentBytesMin + recentBytes + this.#uncommittedBytes)
    this.#dropOld()
  }

  /**
   * Reloads after the store's log was replaced by one that includes all locally committed entries. The in-memory
   * entries are dropped.
   */
  restart({ lastIndex, commitIndex }: { readonly lastIndex: number; readonly commitIndex: number }): void {
    invariant(!this.#isWriting && !this.hasUnwritten, 'a log took other entries while its own were written')
    this.#memory = []
    this.#dropped = 0
    this.#memoryBytes = 0
    this.#uncommittedBytes = 0
    this.#firstInMemory = lastIndex + 1
    this.#lastIndex = lastIndex
    this.#durableIndex = lastIndex
    this.#handedIndex = lastIndex
    this.#commitIndex = Math.max(this.#commitIndex, commitIndex)
    this.#lastTerm = this.#storedTerm(lastIndex)
    this.#lastHash = this.#storedHash(lastIndex)
  }

  /** Returns the changes to persist. It must not be called again before {@link written}. */
  takeWrite(): LogWrite {
    invariant(!this.#isWriting, 'a write of this log is under way already')
    const write = {
      truncateFrom: this.#truncateFrom,
      entries: this.#slice(this.#handedIndex + 1, this.#lastIndex),
    }
    this.#truncateFrom = null
    this.#handedIndex = this.#lastIndex
    this.#isWriting = true
    return write
  }

  /** Marks the current write as durable, except for entries that were truncated meanwhile. */
  written(): void {
    invariant(this.#isWriting, 'no write of this log is under way')
    this.#isWriting = false
    this.#durableIndex = this.#handedIndex
    this.#dropOld()
  }

  /**
   * Returns the entries from..to inclusive, at least one, up to `bytesMax`. The result never ends within a run of
   * removed entries, because only the last of a run holds the hash that the next entry is chained to.
   */
  entries(from: number, to: number, bytesMax: number): readonly Entry[] {
    invariant(
      from >= 1 && from <= to && to <= this.#lastIndex,
      () => `entries ${from}..${to} were asked for, but this log holds 1..${this.#lastIndex}`,
    )
    if (from >= this.#firstInMemory) return this.#bounded(from, to, bytesMax)
    const stored = [...this.#reader.entries(from, Math.min(to, this.#firstInMemory - 1), bytesMax)]
    // Finish the run from the store, even if memory still has the next entry in its original form.
    for (let last = stored.at(-1); last !== undefined && last.index < to; last = stored.at(-1)) {
      if (isKnownHash(last.hash)) break
      stored.push(...this.#reader.entries(last.index + 1, last.index + 1, bytesMax))
    }
    const next = from + stored.length
    if (next > to || next < this.#firstInMemory) return stored
    let bytes = entryBytes(this.#inMemory(next))
    for (const entry of stored) bytes += entryBytes(entry)
    if (bytes > bytesMax) return stored
    return [...stored, ...this.#bounded(next, to, bytesMax - bytes + entryBytes(this.#inMemory(next)))]
  }

  #bounded(from: number, to: number, bytesMax: number): readonly Entry[] {
    let bytes = 0
    let end = from
    while (end <= to) {
      bytes += entryBytes(this.#inMemory(end))
      if (bytes > bytesMax && end > from && isKnownHash(this.#inMemory(end - 1).hash)) break
      end += 1
    }
    return this.#slice(from, end - 1)
  }

  #link(entry: Entry): void {
    invariant(
      entry.index === this.#lastIndex + 1 && entry.term >= this.#lastTerm,
      () =>
        `entry ${entry.index} of term ${entry.term} cannot follow ${this.#lastIndex} of ${this.#lastTerm}`,
    )
    const isLinked = isSame(this.#hashEntry(this.#lastHash, entry), entry.hash)
    invariant(
      isLinked,
      () =>
        `entry ${entry.index} of term ${entry.term} does not have the hash that the entry before it demands`,
    )
    this.#push(entry)
  }

  #checkSame(entry: Entry): void {
    const { index } = entry
    const own = index >= this.#firstInMemory ? this.#inMemory(index).hash : this.#reader.hash(index)
    // Some replicas no longer know the hash of a removed entry.
    if (own === undefined || !isKnownHash(own) || !isKnownHash(entry.hash)) return
    invariant(
      isSame(own, entry.hash),
      () => `entry ${index} of term ${entry.term} is here with another hash: the logs have diverged`,
    )
  }

  #push(entry: Entry): void {
    this.#memory.push(entry)
    this.#memoryBytes += entryBytes(entry)
    this.#uncommittedBytes += commandBytes(entry)
    this.#lastIndex = entry.index
    this.#lastTerm = entry.term
    this.#lastHash = entry.hash
  }

  #truncate(from: number): void {
    invariant(
      from > this.#commitIndex,
      () => `entries from ${from} on conflict with the leader's, but ${this.#commitIndex} is committed here`,
    )
    for (let at = Math.max(from, this.#firstInMemory); at <= this.#lastIndex; at += 1) {
      const entry = this.#inMemory(at)
      this.#memoryBytes -= entryBytes(entry)
      this.#uncommittedBytes -= commandBytes(entry)
    }
    if (from <= this.#handedIndex) this.#truncateFrom = Math.min(this.#truncateFrom ?? from, from)
    const last = from - 1
    this.#handedIndex = Math.min(this.#handedIndex, last)
    this.#durableIndex = Math.min(this.#durableIndex, last)
    if (from <= this.#firstInMemory) {
      this.#memory = []
      this.#dropped = 0
      this.#firstInMemory = from
    } else {
      this.#memory.length = this.#dropped + (from - this.#firstInMemory)
    }
    const tail = last >= this.#firstInMemory ? this.#inMemory(last) : undefined
    this.#lastIndex = last
    this.#lastTerm = tail?.term ?? this.#storedTerm(last)
    this.#lastHash = tail?.hash ?? this.#storedHash(last)
  }

  /** Whether the partition has other members, which may soon need recent entries. */
  set hasReaders(hasReaders: boolean) {
    this.#hasReaders = hasReaders
  }

  /** Drops all entries from memory that are durable and committed. */
  dropCache(): void {
    this.#dropOld(0)
  }

  #dropOld(bytesMax = this.#hasReaders ? recentBytesMax : this.#loneBytesMax): void {
    const droppable = Math.min(this.#durableIndex, this.#commitIndex)
    while (this.#memoryBytes > bytesMax && this.#firstInMemory <= droppable) {
      this.#memoryBytes -= entryBytes(this.#inMemory(this.#firstInMemory))
      this.#memory[this.#dropped] = placeholder
      this.#dropped += 1
      this.#firstInMemory += 1
    }
    if (this.#dropped < droppedSlotsMin || this.#dropped * 2 < this.#memory.length) return
    this.#memory = this.#memory.slice(this.#dropped)
    this.#dropped = 0
  }

  #slice(from: number, to: number): readonly Entry[] {
    const offset = this.#dropped - this.#firstInMemory
    return this.#memory.slice(from + offset, to + 1 + offset)
  }

  #inMemory(index: number): Entry {
    const entry = this.#memory[this.#dropped + index - this.#firstInMemory]
    invariant(entry !== undefined && entry.index === index, () => `entry ${index} is not in memory`)
    return entry
  }

  #storedTerm(index: number): number {
    if (index === 0) return 0
    const term = this.#reader.term(index)
    invariant(term !== undefined, () => `the store has no term for entry ${index}, which it must hold`)
    return term
  }

  #storedHash(index: number): Uint8Array {
    if (index === 0) return genesisHash
    const hash = this.#reader.hash(index)
    invariant(hash !== undefined, () => `the store has no hash for entry ${index}, which it must hold`)
    return hash
  }
}

const compareEnds = (a: LogEnd, b: LogEnd): number => a.term - b.term || a.index - b.index

const commandBytes = (entry: Entry): number => (entry.kind === 'command' ? entryBytes(entry) : 0)

function isSame(left: Uint8Array, right: Uint8Array): boolean {
  if (left.length !== right.length) return false
  for (let at = 0; at < left.length; at += 1) {
    if (left[at] !== right[at]) return false
  }
  return true
}
