// Encodes, decodes and verifies blocks. A block holds old entries of one partition as a single compressed text, which
// stores keep instead of the entries. This module is pure.
//
// The text starts with a JSON array with one line per entry, so that `sqlite3` can read it and one entry can be found
// without parsing the others. The raw data of all events follows, because unescaping JSON strings would take longer
// than decompression. Hashes are omitted: they do not compress, and can be computed from the entries and the previous
// hash. Stamps have a line of their own, after those of the entries (`block-stamps.ts`).
import { isAscii } from 'node:buffer'
import { deflateSync, inflateSync } from 'node:zlib'
import type { AggregateKey } from '../core/aggregate/command.ts'
import {
  type CommandRecord,
  markWithNext,
  type RecordedEvent,
  type StoredEvent,
  withStamp,
} from '../core/events/record.ts'
import type { Entry, EntryKind, HashEntry } from '../raft/entry.ts'
import { readStamps, type StampAt, stampsLines, type TimedStamp } from './block-stamps.ts'
import { decodeRecord, encodeRecord, isWithNext } from './record-codec.ts'
import { isWithinRun, shortDigestIn, shortDigestOf, withinRun } from './removed-entry.ts'

/** The size at which a block is full. Larger blocks save little space and make reading a single event slower. */
export const blockCharactersDefault = 32 * 1024

/** The compressed text and the fields needed to locate its entries. */
export interface Block {
  readonly firstIndex: number
  readonly lastIndex: number
  /** The first index of each term, in ascending order and starting at `firstIndex`. */
  readonly terms: readonly (readonly [fromIndex: number, term: number])[]
  /** The uncompressed size of the text. */
  readonly textBytes: number
  /** The size of the lines at the start of the text. */
  readonly linesBytes: number
  /** The text in zlib format. */
  readonly text: Uint8Array
}

/**
 * `[type, id, first sequence, command id, time, metadata, payload, [event type, version, data offset, data length],
 * …]`. Offsets count bytes from the end of the lines. The payload is 0 if encoding the record reproduces it, 1 if
 * encoding with `isWithNext` does, and base64 otherwise.
 */
export type CommandLine = [string, string, number, string, number, string, number | string, ...EventItem[]]
type EventItem = [type: string, version: number, dataAt: number, dataBytes: number]
/** The line of any other entry, including a command whose events were removed. */
type OtherLine = { readonly kind: EntryKind; readonly payload: string }

/** The index of the first event in a command line. */
export const eventsAt = 7

/** Returns the entry's line and appends its events' data to `data`. */
function lineOf(
  entry: Entry,
  record: CommandRecord | undefined,
  data: { text: string; bytes: number },
): string {
  if (record === undefined) {
    const line: OtherLine = { kind: entry.kind, payload: Buffer.from(entry.payload).toString('base64') }
    return JSON.stringify(line)
  }
  const { aggregate, firstSequence, commandId, timeMs, metadata, events } = record
  const line: CommandLine = [
    aggregate.type,
    aggregate.id,
    firstSequence,
    commandId,
    timeMs,
    metadata,
    payloadItem(record, entry.payload),
    ...events.map((event): EventItem => {
      const at = data.bytes
      const bytes = Buffer.byteLength(event.data)
      data.text += event.data
      data.bytes += bytes
      return [event.type, event.version, at, bytes]
    }),
  ]
  return JSON.stringify(line)
}

function payloadItem(record: CommandRecord, payload: Uint8Array): number | string {
  const withNext = isWithNext(payload)
  const isCanonical = Buffer.compare(encodeRecord(record, { isWithNext: withNext }), payload) === 0
  if (isCanonical) return Number(withNext)
  return Buffer.from(payload).toString('base64')
}

/**
 * Encodes the first of these consecutive, committed entries as a block, and consumes no more than needed. Returns null
 * if they do not fill a block. Entries that were proposed together stay together. If `charactersMin` is infinite, all
 * entries go into the block.
 */
export function encodeBlock(entries: Iterable<Entry>, charactersMin: number): Block | null {
  const lines: string[] = []
  const stamps: TimedStamp[] = []
  const terms: (readonly [number, number])[] = []
  const data = { text: '', bytes: 0 }
  let characters = 0
  let before: Entry | undefined
  for (const entry of entries) {
    if (terms.at(-1)?.[1] !== entry.term) terms.push([entry.index, entry.term])
    if (before?.kind === 'removed' && entry.kind === 'removed') {
      characters -= lines.pop()?.length ?? 0
      lines.push(lineOf(withinRun(before), undefined, data))
      characters += lines.at(-1)?.length ?? 0
    }
    before = entry
    const record = entry.kind === 'command' ? decodeRecord(entry.payload) : undefined
    const line = lineOf(entry, record, data)
    stamps.push(record)
    lines.push(line)
    characters += line.length
    const isWithAnother = entry.kind === 'command' ? isWithNext(entry.payload) : isWithinRun(entry)
    if (characters + data.text.length >= charactersMin && !isWithAnother) return toBlock(entry.index)
  }
  return before === undefined || charactersMin < Number.POSITIVE_INFINITY ? null : toBlock(before.index)

  function toBlock(lastIndex: number): Block {
    const beginning = `[\n${[...lines, ...stampsLines(stamps)].join(',\n')}]`
    const text = Buffer.from(beginning + data.text)
    return {
      firstIndex: terms[0]?.[0] ?? lastIndex,
      lastIndex,
      terms,
      textBytes: text.length,
      linesBytes: text.length - data.bytes,
      // With less memory, zlib renews its code tables more often, so the lines and the data each get their own.
      text: deflateSync(text, { memLevel: 5 }),
    }
  }
}

/** A decompressed block. Its lines are parsed on demand. */
export interface OpenBlock {
  readonly firstIndex: number
  readonly lastIndex: number
  /** All events with `afterIndex` < index <= `throughIndex`, in their order. */
  events(range: {
    readonly partition: number
    readonly afterIndex: number
    readonly throughIndex: number
  }): readonly StoredEvent[]
  /** Returns the events of one aggregate. */
  eventsOf(aggregate: AggregateKey, partition: number): readonly StoredEvent[]
  /** Returns whether the block held this command before its events were removed. */
  remembers(aggregate: AggregateKey, commandId: string): boolean
  /** Returns the payloads of removed entries, which hold the digests of their commands. */
  memories(): readonly Uint8Array[]
  /** Returns the entries with their hashes. `previousHash` is the hash of the entry before the block. */
  entries(previousHash: Uint8Array, hashEntry: HashEntry): readonly Entry[]
}

/** The format cannot compress better: a match of 258 bytes takes at least two bits. */
const deflateRatioMax = 1032

/** Throws an Error if the text is incomplete. */
export function openBlock(block: Block): OpenBlock {
  const { firstIndex, lastIndex, textBytes, linesBytes } = block
  // No checksum covers the size, and the buffer below is allocated before anything is inflated.
  if (textBytes > block.text.length * deflateRatioMax)
    throw new Error(`its ${block.text.length} compressed bytes cannot hold a text of ${textBytes} bytes`)
  // Inflate into a single chunk, because concatenating chunks takes as long as inflating them.
  const chunkSize = Math.max(textBytes + 1, 64)
  const bytes = inflateSync(block.text, { maxOutputLength: Math.max(textBytes, 1), chunkSize })
  if (bytes.length !== textBytes) throw new Error(`its text has ${bytes.length} bytes, not ${textBytes}`)
  const text = bytes.toString('utf8', 0, linesBytes)
  const data = bytes.subarray(linesBytes)
  const encoding = isAscii(data) ? 'latin1' : 'utf8'
  const dataOf: DataOf = ([, , at, length]) => data.toString(encoding, at, at + length)
  const count = lastIndex - firstIndex + 1
  const stampAt = readStamps(text)
  let parsed: readonly (CommandLine | OtherLine)[] | undefined
  let entries: readonly Entry[] | undefined

  function all(): readonly (CommandLine | OtherLine)[] {
    if (parsed !== undefined) return parsed
    const lines = JSON.parse(text) as (CommandLine | OtherLine)[]
    if (stampAt !== undefined) lines.pop()
    if (lines.length !== count) throw new Error(`it holds ${lines.length} entries, not ${count}`)
    parsed = lines
    return lines
  }

  /** Faster for reading all events, but returns string slices: retaining one retains the data of all. */
  function viewsOfData(): DataOf {
    if (encoding === 'utf8') return dataOf
    const whole = data.toString('latin1')
    return ([, , at, length]) => whole.slice(at, at + length)
  }

  return {
    firstIndex,
    lastIndex,
    events({ partition, afterIndex, throughIndex }) {
      const events: StoredEvent[] = []
      const from = Math.max(0, afterIndex + 1 - firstIndex)
      const end = Math.min(count, throughIndex + 1 - firstIndex)
      const lines = all()
      const views = viewsOfData()
      for (let position = from; position < end; position += 1) {
        const line = lines[position]
        if (!Array.isArray(line)) continue
        addEvents(events, line, {
          partition,
          index: firstIndex + position,
          dataOf: views,
          stamp: stampAt?.(position, line[4]),
        })
        if (isLineWithNext(line)) markWithNext(events.slice(eventsAt - line.length))
      }
      return events
    },
    eventsOf({ type, id }, partition) {
      const events: StoredEvent[] = []
      const beginning = `\n[${JSON.stringify(type)},${JSON.stringify(id)},`
      let position = -1
      let counted = -1
      for (let at = text.indexOf(beginning); at !== -1; at = text.indexOf(beginning, at + 1)) {
        while (counted < at) {
          counted = text.indexOf('\n', counted + 1)
          position += 1
        }
        const end = text.indexOf('\n', at + 1)
        const line = JSON.parse(text.slice(at + 1, end === -1 ? -1 : end - 1)) as CommandLine
        addEvents(events, line, {
          partition,
          index: firstIndex + position,
          dataOf,
          stamp: stampAt?.(position, line[4]),
        })
      }
      return events
    },
    remembers: (aggregate, commandId) =>
      text.includes(`\n{"kind":"removed","payload":"${shortDigestIn(shortDigestOf(aggregate, commandId))}`),
    memories: () =>
      all().flatMap(line => (!Array.isArray(line) && line.kind === 'removed' ? [bytesOf(line.payload)] : [])),
    entries(previousHash, hashEntry) {
      entries ??= toEntries(block, all(), { previousHash, hashEntry, dataOf, stampAt })
      return entries
    },
  }
}

type DataOf = (item: EventItem) => string

/** This runs for millions of events, so it avoids temporary objects. */
function addEvents(
  events: StoredEvent[],
  line: CommandLine,
  {
    partition,
    index,
    dataOf,
    stamp,
  }: Pick<StoredEvent, 'partition' | 'index' | 'stamp'> & { readonly dataOf: DataOf },
): void {
  const [aggregateType, aggregateId, firstSequence, commandId, timeMs, metadata] = line
  for (let position = eventsAt; position < line.length; position += 1) {
    const item = line[position] as EventItem
    const offset = position - eventsAt
    const event = {
      partition,
      index,
      offset,
      aggregateType,
      aggregateId,
      sequence: firstSequence + offset,
      type: item[0],
      version: item[1],
      data: dataOf(item),
      metadata,
      commandId,
      timeMs,
    }
    events.push(withStamp(event, stamp))
  }
}

const isLineWithNext = (line: CommandLine): boolean =>
  typeof line[6] === 'string' ? isWithNext(bytesOf(line[6])) : line[6] === 1

const recordOf = (line: CommandLine, dataOf: DataOf): CommandRecord => ({
  aggregate: { type: line[0], id: line[1] },
  firstSequence: line[2],
  commandId: line[3],
  timeMs: line[4],
  metadata: line[5],
  events: (line.slice(eventsAt) as EventItem[]).map(
    (item): RecordedEvent => ({ type: item[0], version: item[1], data: dataOf(item) }),
  ),
})

function toEntries(
  { firstIndex, terms }: Block,
  lines: readonly (CommandLine | OtherLine)[],
  chain: {
    readonly previousHash: Uint8Array
    readonly hashEntry: HashEntry
    readonly dataOf: DataOf
    readonly stampAt: StampAt | undefined
  },
): readonly Entry[] {
  let hash = chain.previousHash
  let termAt = 0
  return lines.map((line, position): Entry => {
    const index = firstIndex + position
    if ((terms[termAt + 1]?.[0] ?? Number.POSITIVE_INFINITY) <= index) termAt += 1
    const draft = {
      index,
      term: terms[termAt]?.[1] ?? 0,
      kind: Array.isArray(line) ? ('command' as const) : line.kind,
      payload: Array.isArray(line)
        ? payloadOf(line, chain.dataOf, chain.stampAt?.(position, line[4]))
        : bytesOf(line.payload),
    }
    hash = chain.hashEntry(hash, draft)
    return { ...draft, hash }
  })
}

function payloadOf(line: CommandLine, dataOf: DataOf, stamp: number | undefined): Uint8Array {
  const payload = line[6]
  return typeof payload === 'string'
    ? bytesOf(payload)
    : encodeRecord(withStamp(recordOf(line, dataOf), stamp), { isWithNext: payload === 1 })
}

const bytesOf = (base64: string): Uint8Array => Uint8Array.from(Buffer.from(base64, 'base64'))

/** Returns the term of an entry in the block. */
export const termIn = ({ terms }: Pick<Block, 'terms'>, index: number): number | undefined =>
  terms.findLast(([fromIndex]) => fromIndex <= index)?.[1]

/**
 * Decodes the block and compares every entry and the hash chain with the entries that it will replace. On a mismatch,
 * `fault` is the index of the first entry that differs.
 */
export function checkBlock(
  block: Block,
  expected: {
    readonly entries: readonly Entry[]
    readonly previousHash: Uint8Array
    readonly hashEntry: HashEntry
  },
): { readonly fault: null; readonly opened: OpenBlock } | { readonly fault: number } {
  const { firstIndex, lastIndex } = block
  try {
    const opened = openBlock(block)
    const found = opened.entries(expected.previousHash, expected.hashEntry)
    for (let index = firstIndex; index <= lastIndex; index += 1) {
      const entry = found[index - firstIndex]
      const original = expected.entries[index - firstIndex]
      if (entry === undefined || original === undefined || !isSame(entry, original)) return { fault: index }
    }
    return { fault: null, opened }
  } catch {
    return { fault: firstIndex }
  }
}

const isSame = (a: Entry, b: Entry): boolean =>
  a.index === b.index &&
  a.term === b.term &&
  a.kind === b.kind &&
  (Buffer.compare(a.hash, b.hash) === 0 || isWithinRun(a))
