// Old entries of one partition as one compressed text. Pure: which entries go into a block, what it says, and whether it holds what was
// put into it. Stores keep blocks instead of the entries.
//
// The text begins with a JSON array that has a line for each entry, so that `sqlite3` can read it, too, and an entry is found without parsing
// the others. The data of all events follow as they are: to read them out of JSON strings takes longer than to decompress them.
// Hashes are left out: they follow from the entries and the hash before the first one, and nothing compresses them.
import { isAscii } from 'node:buffer'
import { deflateSync, inflateSync } from 'node:zlib'
import type { AggregateKey } from '../core/command.ts'
import type { CommandRecord, RecordedEvent, StoredEvent } from '../core/record.ts'
import type { Entry, EntryKind, HashEntry } from '../raft/entry.ts'
import { decodeRecord, encodeRecord, isWithNext } from './record-codec.ts'
import { isWithinRun, memoryIn, memoryOf, withinRun } from './removed-entry.ts'

/** A block is full when its text has so many characters: larger ones take little less room, and longer to read one event from. */
export const blockCharactersDefault = 32 * 1024

/** What is needed to find the entries, beside the compressed text. */
export interface Block {
  readonly firstIndex: number
  readonly lastIndex: number
  /** Where a term begins: ascending, the first at `firstIndex`. */
  readonly terms: readonly (readonly [fromIndex: number, term: number])[]
  /** Of the text, uncompressed. */
  readonly textBytes: number
  /** Of its beginning, the lines. */
  readonly linesBytes: number
  /** Deflated, with the header of zlib. */
  readonly text: Uint8Array
}

/**
 * `[type, id, first sequence, command id, time, metadata, payload, [event type, version, place of its data, their length], …]`, in bytes
 * after the lines. The payload is 0 where the record
 * gives its bytes, 1 where it does as part of a command that the next entry belongs to, and otherwise base64.
 */
export type CommandLine = [string, string, number, string, number, string, number | string, ...EventItem[]]
type EventItem = [type: string, version: number, dataAt: number, dataBytes: number]
/** All other entries, and what is left of commands whose events are removed. */
type OtherLine = { readonly kind: EntryKind; readonly payload: string }

/** Where the events of a line begin. */
export const eventsAt = 7

/** Appends what the events of the entry hold to `data`. */
function lineOf(entry: Entry, data: { text: string; bytes: number }): string {
  if (entry.kind !== 'command') {
    const line: OtherLine = { kind: entry.kind, payload: Buffer.from(entry.payload).toString('base64') }
    return JSON.stringify(line)
  }
  const record = decodeRecord(entry.payload)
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
 * The first of these entries as a block, and no more of them are asked for; null when they do not fill one. They are committed and follow each other. Entries that were
 * proposed together stay together. `charactersMin` may be infinity: then all of them are the block.
 */
export function encodeBlock(entries: Iterable<Entry>, charactersMin: number): Block | null {
  const lines: string[] = []
  const terms: (readonly [number, number])[] = []
  const data = { text: '', bytes: 0 }
  let characters = 0
  let before: Entry | undefined
  for (const entry of entries) {
    if (terms.at(-1)?.[1] !== entry.term) terms.push([entry.index, entry.term])
    if (before?.kind === 'removed' && entry.kind === 'removed') {
      characters -= lines.pop()?.length ?? 0
      lines.push(lineOf(withinRun(before), data))
      characters += lines.at(-1)?.length ?? 0
    }
    before = entry
    const line = lineOf(entry, data)
    lines.push(line)
    characters += line.length
    const isWithAnother = entry.kind === 'command' ? isWithNext(entry.payload) : isWithinRun(entry)
    if (characters + data.text.length >= charactersMin && !isWithAnother) return toBlock(entry.index)
  }
  return before === undefined || charactersMin < Number.POSITIVE_INFINITY ? null : toBlock(before.index)

  function toBlock(lastIndex: number): Block {
    const beginning = `[\n${lines.join(',\n')}]`
    const text = Buffer.from(beginning + data.text)
    return {
      firstIndex: terms[0]?.[0] ?? lastIndex,
      lastIndex,
      terms,
      textBytes: text.length,
      linesBytes: text.length - data.bytes,
      text: deflateSync(text),
    }
  }
}

/** A block whose text was read. Lines are parsed when they are asked for. */
export interface OpenBlock {
  readonly firstIndex: number
  readonly lastIndex: number
  /** All events with `afterIndex` < index <= `throughIndex`, in their order. */
  events(range: {
    readonly partition: number
    readonly afterIndex: number
    readonly throughIndex: number
  }): readonly StoredEvent[]
  /** Those of one aggregate. */
  eventsOf(aggregate: AggregateKey, partition: number): readonly StoredEvent[]
  /** Whether the events of this command were here, and are removed. */
  remembers(aggregate: AggregateKey, commandId: string): boolean
  /** What removed entries remember of their commands. */
  memories(): readonly Uint8Array[]
  /** With their hashes. `previousHash`: of the entry before the first. */
  entries(previousHash: Uint8Array, hashEntry: HashEntry): readonly Entry[]
}

/** The format cannot compress better: a match of 258 bytes takes at least two bits. */
const deflateRatioMax = 1032

/** Throws an Error for a text that is not whole. */
export function openBlock(block: Block): OpenBlock {
  const { firstIndex, lastIndex, textBytes, linesBytes } = block
  // No checksum covers the size, and the buffer below is allocated before anything is inflated.
  if (textBytes > block.text.length * deflateRatioMax)
    throw new Error(`its ${block.text.length} compressed bytes cannot hold a text of ${textBytes} bytes`)
  // In one piece: to put several together takes as long as to inflate them.
  const chunkSize = Math.max(textBytes + 1, 64)
  const bytes = inflateSync(block.text, { maxOutputLength: Math.max(textBytes, 1), chunkSize })
  if (bytes.length !== textBytes) throw new Error(`its text has ${bytes.length} bytes, not ${textBytes}`)
  const text = bytes.toString('utf8', 0, linesBytes)
  const data = bytes.subarray(linesBytes)
  const encoding = isAscii(data) ? 'latin1' : 'utf8'
  const dataOf: DataOf = ([, , at, length]) => data.toString(encoding, at, at + length)
  const count = lastIndex - firstIndex + 1
  let parsed: readonly (CommandLine | OtherLine)[] | undefined
  let entries: readonly Entry[] | undefined

  function all(): readonly (CommandLine | OtherLine)[] {
    if (parsed !== undefined) return parsed
    const lines = JSON.parse(text) as (CommandLine | OtherLine)[]
    if (lines.length !== count) throw new Error(`it holds ${lines.length} entries, not ${count}`)
    parsed = lines
    return lines
  }

  /** Faster where all are wanted. But these are views: one that is kept holds the data of all. */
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
      for (let place = from; place < end; place += 1) {
        const line = lines[place]
        if (Array.isArray(line))
          addEvents(events, line, { partition, index: firstIndex + place, dataOf: views })
      }
      return events
    },
    eventsOf({ type, id }, partition) {
      const events: StoredEvent[] = []
      const beginning = `\n[${JSON.stringify(type)},${JSON.stringify(id)},`
      let place = -1
      let counted = -1
      for (let at = text.indexOf(beginning); at !== -1; at = text.indexOf(beginning, at + 1)) {
        while (counted < at) {
          counted = text.indexOf('\n', counted + 1)
          place += 1
        }
        const end = text.indexOf('\n', at + 1)
        const line = JSON.parse(text.slice(at + 1, end === -1 ? -1 : end - 1)) as CommandLine
        addEvents(events, line, { partition, index: firstIndex + place, dataOf })
      }
      return events
    },
    remembers: (aggregate, commandId) =>
      text.includes(`\n{"kind":"removed","payload":"${memoryIn(memoryOf(aggregate, commandId))}`),
    memories: () =>
      all().flatMap(line => (!Array.isArray(line) && line.kind === 'removed' ? [bytesOf(line.payload)] : [])),
    entries(previousHash, hashEntry) {
      entries ??= toEntries(block, all(), { previousHash, hashEntry, dataOf })
      return entries
    },
  }
}

type DataOf = (item: EventItem) => string

/** Made for millions of events: nothing is made that is thrown away. */
function addEvents(
  events: StoredEvent[],
  line: CommandLine,
  {
    partition,
    index,
    dataOf,
  }: { readonly partition: number; readonly index: number; readonly dataOf: DataOf },
): void {
  const [aggregateType, aggregateId, firstSequence, commandId, timeMs, metadata] = line
  for (let place = eventsAt; place < line.length; place += 1) {
    const item = line[place] as EventItem
    const offset = place - eventsAt
    events.push({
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
    })
  }
}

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
  },
): readonly Entry[] {
  let hash = chain.previousHash
  let termAt = 0
  return lines.map((line, place): Entry => {
    const index = firstIndex + place
    if ((terms[termAt + 1]?.[0] ?? Number.POSITIVE_INFINITY) <= index) termAt += 1
    const draft = {
      index,
      term: terms[termAt]?.[1] ?? 0,
      kind: Array.isArray(line) ? ('command' as const) : line.kind,
      payload: payloadOf(line, chain.dataOf),
    }
    hash = chain.hashEntry(hash, draft)
    return { ...draft, hash }
  })
}

function payloadOf(line: CommandLine | OtherLine, dataOf: DataOf): Uint8Array {
  if (!Array.isArray(line)) return bytesOf(line.payload)
  const payload = line[6]
  return typeof payload === 'string'
    ? bytesOf(payload)
    : encodeRecord(recordOf(line, dataOf), { isWithNext: payload === 1 })
}

const bytesOf = (base64: string): Uint8Array => Uint8Array.from(Buffer.from(base64, 'base64'))

/** The term of an entry of the block. */
export const termIn = ({ terms }: Pick<Block, 'terms'>, index: number): number | undefined =>
  terms.findLast(([fromIndex]) => fromIndex <= index)?.[1]

/**
 * Reads the block back and compares it with the entries that it is to replace: every one of them, and the chain that their hashes make.
 * Otherwise `fault` is the index of the first entry that is another one.
 */
export function checkBlock(
  block: Block,
  was: {
    readonly entries: readonly Entry[]
    readonly previousHash: Uint8Array
    readonly hashEntry: HashEntry
  },
): { readonly fault: null; readonly opened: OpenBlock } | { readonly fault: number } {
  const { firstIndex, lastIndex } = block
  try {
    const opened = openBlock(block)
    const found = opened.entries(was.previousHash, was.hashEntry)
    for (let index = firstIndex; index <= lastIndex; index += 1) {
      const entry = found[index - firstIndex]
      const original = was.entries[index - firstIndex]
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
