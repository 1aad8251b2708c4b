// Encodes and verifies blocks that one replica sends to another. Blocks hold only committed entries. The hash chain
// from the last local hash to the hash that was sent proves that they are unchanged.
import { type PbfReader, PbfWriter } from 'pbf'
import { GlynError, messageOf } from '../core/errors.ts'
import { decodeConfiguration } from '../raft/configuration.ts'
import { type Entry, genesisHash } from '../raft/entry.ts'
import type { CommittedEnd, HardState } from '../raft/raft.ts'
import { type OpenBlock, openBlock } from './block.ts'
import { emptyHardState } from './check-write.ts'
import { hashEntry } from './hash-entry.ts'
import { readProtobuf } from './read-protobuf.ts'
import type { LocalStore, PartitionWrite, SentBlock, SentBlocks } from './store.ts'

export interface BlocksAnswer extends SentBlocks {
  /** The pause that the sender asks for, in percent of the time that the blocks take. */
  readonly pausePercent: number
}

export function encodeBlocks({ lastIndex, blocks, pausePercent }: BlocksAnswer): Uint8Array {
  const writer = new PbfWriter()
  writer.writeVarintField(1, lastIndex)
  for (const block of blocks) writer.writeMessage(2, writeBlock, block)
  writer.writeVarintField(3, pausePercent)
  return writer.finish()
}

/** Skips unknown fields. Throws INVALID_ARGUMENT for a malformed message. */
export function decodeBlocks(bytes: Uint8Array): BlocksAnswer {
  return readProtobuf('a message with blocks', bytes, readBlocks)
}

function readBlocks(reader: PbfReader): BlocksAnswer {
  const found = { lastIndex: 0, blocks: [] as SentBlock[], pausePercent: 100 }
  return reader.readFields((tag, result: typeof found) => {
    if (tag === 1) result.lastIndex = reader.readVarint()
    else if (tag === 2) result.blocks.push(reader.readMessage(readBlock, emptyBlock()))
    else if (tag === 3) result.pausePercent = reader.readVarint()
  }, found)
}

const emptyBlock = () => ({
  firstIndex: 0,
  lastIndex: 0,
  terms: [] as SentBlock['terms'],
  textBytes: 0,
  linesBytes: 0,
  text: new Uint8Array(),
  hash: new Uint8Array(),
})

function writeBlock(block: SentBlock, writer: PbfWriter): void {
  writer.writeVarintField(1, block.firstIndex)
  writer.writeVarintField(2, block.lastIndex)
  writer.writeStringField(3, JSON.stringify(block.terms))
  writer.writeVarintField(4, block.textBytes)
  writer.writeVarintField(5, block.linesBytes)
  writer.writeBytesField(6, block.text)
  writer.writeBytesField(7, block.hash)
}

function readBlock(tag: number, block: ReturnType<typeof emptyBlock>, reader: PbfReader): void {
  if (tag === 1) block.firstIndex = reader.readVarint()
  else if (tag === 2) block.lastIndex = reader.readVarint()
  else if (tag === 3) block.terms = parseTerms(reader.readString())
  else if (tag === 4) block.textBytes = reader.readVarint()
  else if (tag === 5) block.linesBytes = reader.readVarint()
  else if (tag === 6) block.text = Uint8Array.from(reader.readBytes())
  else if (tag === 7) block.hash = Uint8Array.from(reader.readBytes())
}

function parseTerms(text: string): SentBlock['terms'] {
  const terms: unknown = JSON.parse(text)
  const isCount = (value: unknown): boolean => Number.isInteger(value) && Number(value) >= 0
  const isPair = (pair: unknown): boolean => Array.isArray(pair) && pair.length === 2 && pair.every(isCount)
  if (Array.isArray(terms) && terms.every(isPair)) return terms
  throw new Error('the terms of a block are not pairs of an index and a term')
}

/** Throws STORE_CORRUPT unless its entries follow `previousHash` and end with the hash that was sent. */
export function openSentBlock(
  partition: number,
  block: SentBlock,
  previousHash: Uint8Array,
): { readonly opened: OpenBlock; readonly entries: readonly Entry[] } {
  let why: string
  try {
    const opened = openBlock(block)
    const entries = opened.entries(previousHash, hashEntry)
    const last = entries.at(-1)
    if (last !== undefined && Buffer.compare(last.hash, block.hash) === 0) return { opened, entries }
    why = 'its entries do not match its hash or the local log'
  } catch (error) {
    why = messageOf(error)
  }
  throw new GlynError(
    'STORE_CORRUPT',
    `partition ${partition}: the block of the entries ${block.firstIndex} to ${block.lastIndex} that another replica sent cannot be used: ${why}`,
  )
}

/** Returns the hard state after adopting entries. A log must never end in a later term than the stored one. */
export function hardStateAfter({ term, vote, commit }: HardState, last: Entry): HardState {
  const isLater = last.term > term
  return {
    term: isLater ? last.term : term,
    vote: isLater ? null : vote,
    commit: Math.max(commit, last.index),
  }
}

/** Converts blocks into an ordinary write, for a store that keeps entries uncompressed. Throws STORE_CORRUPT. */
export function writeInstead(
  store: Pick<LocalStore, 'log' | 'recover'>,
  partition: number,
  blocks: readonly SentBlock[],
): { readonly write: PartitionWrite; readonly end: CommittedEnd } {
  const log = store.log(partition)
  const found = store.recover().find(one => one.partition === partition)
  const { lastIndex = 0, hardState: before = emptyHardState } = found ?? {}
  const first = blocks[0]?.firstIndex ?? 0
  let previousHash = first === 1 ? genesisHash : log.hash(first - 1)
  const entries: Entry[] = []
  for (const block of blocks) {
    if (previousHash === undefined) break
    entries.push(...openSentBlock(partition, block, previousHash).entries)
    previousHash = block.hash
  }
  const isKnown = (entry: Entry): boolean =>
    entry.index <= lastIndex && Buffer.compare(log.hash(entry.index) ?? genesisHash, entry.hash) === 0
  const last = entries.at(-1)
  const fresh = entries.slice(entries.findLastIndex(isKnown) + 1)
  const [firstFresh] = fresh
  if (last === undefined)
    throw new GlynError(
      'STORE_CORRUPT',
      `partition ${partition}: the blocks from ${first} on do not connect to the local log`,
    )
  const hardState = hardStateAfter(before, last)
  const truncateFrom = firstFresh !== undefined && firstFresh.index <= lastIndex ? firstFresh.index : null
  const configurations = fresh
    .filter(({ kind }) => kind === 'config')
    .map(({ index, payload }) => ({ index, configuration: decodeConfiguration(payload) }))
  return {
    write: { partition, hardState, truncateFrom, entries: fresh },
    end: {
      newFrom: firstFresh?.index ?? lastIndex + 1,
      lastIndex: firstFresh === undefined ? lastIndex : last.index,
      hardState,
      configurations,
    },
  }
}
