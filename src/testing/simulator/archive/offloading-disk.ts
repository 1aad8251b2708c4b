// Lets a simulated disk offload blocks to the archive, as the SQLite store does with `--keep-local`.
//
// The underlying memory store keeps every entry, so that the invariants can still read it. The node uses a view that
// throws `HistoryOffloaded` for the same reads as the SQLite store.

import type { StoredEvent } from '../../../core/events/record.ts'
import { HistoryOffloaded, type OffloadedBlock } from '../../../core/history/history-offloaded.ts'
import { type Entry, genesisHash } from '../../../raft/entry.ts'
import type { ArchivableBlocks, BlockEnd } from '../../../store/archivable.ts'
import { staysLocal } from '../../../store/block-local-part.ts'
import { shortDigestIn } from '../../../store/removed-entry.ts'
import { openSentBlock } from '../../../store/sent-blocks.ts'
import type { LocalStore, SentBlock } from '../../../store/store.ts'

/** A fetched block leaves the cache after this time, so that a short run fetches it repeatedly. */
const cachedMs = 3000
/** The number of a block is made of its partition and its first index. */
const numbersPerPartition = 1_000_000
const everything = Number.MAX_SAFE_INTEGER

export interface OffloadingDisk {
  /** The last offloaded index of the partition, or 0. */
  offloadedThrough(partition: number): number
  /** Returns the view of one process. `store` writes to the durable store. */
  open(store: LocalStore): LocalStore
}

export interface OffloadingDiskInit {
  readonly durable: LocalStore
  readonly location: string
  readonly now: () => number
  readonly onOffloaded: (block: OffloadedBlock) => void
  /** `fault` says why the block is not the one that was offloaded. */
  readonly onFetched: (block: OffloadedBlock, fault: string | null) => void
}

export function createOffloadingDisk(init: OffloadingDiskInit): OffloadingDisk {
  const { durable } = init
  /** The offloaded blocks of each partition, in log order. */
  const offloaded = new Map<number, OffloadedBlock[]>()
  const fetchedAtMs = new Map<number, number>()

  const numberOf = (partition: number, { firstIndex }: SentBlock): number =>
    partition * numbersPerPartition + firstIndex
  const partitionOf = (number: number): number => Math.floor(number / numbersPerPartition)
  const blocksIn = (partition: number): readonly SentBlock[] =>
    durable.readBlocks?.(partition, { afterIndex: 0, bytesMax: everything }).blocks ?? []
  const findBlock = (number: number): SentBlock | undefined =>
    blocksIn(partitionOf(number)).find(block => numberOf(partitionOf(number), block) === number)

  /** A replica that has moved away deletes its log, and with it the record of what it has offloaded. */
  function offloadedIn(partition: number): readonly OffloadedBlock[] {
    const blocks = offloaded.get(partition) ?? []
    const isDeleted = ({ lastIndex }: OffloadedBlock): boolean =>
      durable.log(partition).term(lastIndex) === undefined
    for (let last = blocks.at(-1); last !== undefined && isDeleted(last); last = blocks.at(-1)) blocks.pop()
    return blocks
  }

  const findOffloaded = (number: number): OffloadedBlock | undefined =>
    offloadedIn(partitionOf(number)).find(block => block.number === number)

  /** The blocks in this range of indexes that have to be fetched. */
  const missingIn = (partition: number, from: number, to: number): readonly OffloadedBlock[] =>
    offloadedIn(partition).filter(
      ({ number, firstIndex, lastIndex }) =>
        firstIndex <= to &&
        from <= lastIndex &&
        from <= to &&
        init.now() - (fetchedAtMs.get(number) ?? -cachedMs) >= cachedMs,
    )

  function refuse(blocks: readonly OffloadedBlock[]): void {
    if (blocks.length > 0) throw new HistoryOffloaded([...new Set(blocks)], init.location)
  }

  function requireLocal(events: readonly StoredEvent[]): readonly StoredEvent[] {
    refuse(
      events.flatMap(({ partition, index, aggregateType }) =>
        staysLocal(aggregateType) ? [] : missingIn(partition, index, index),
      ),
    )
    return events
  }

  const readPartition: LocalStore['readPartition'] = (partition, range) => {
    const page = durable.readPartition(partition, range)
    const { filter } = range
    const missing = missingIn(partition, range.afterIndex + 1, page.throughIndex)
    if (missing.length === 0 || filter?.aggregateTypes?.every(staysLocal) === true) return page
    if (filter === undefined) refuse(missing)
    else if (filter.aggregateId !== undefined) requireLocal(page.events)
    else {
      // The SQLite store knows where the first event of each type is, and reads no block before it.
      const fromStart = { ...range, afterIndex: 0, limit: 1, entriesMax: undefined }
      const [first] = durable.readPartition(partition, fromStart).events
      refuse(missing.filter(({ lastIndex }) => lastIndex >= (first?.index ?? everything)))
    }
    return page
  }

  const readBlocks: NonNullable<LocalStore['readBlocks']> = (partition, range) => {
    const { lastIndex = 0, blocks = [] } = durable.readBlocks?.(partition, range) ?? {}
    if (range.bytesMax === 0) return { lastIndex, blocks: [] }
    const missing = missingIn(partition, range.afterIndex + 1, blocks.at(-1)?.lastIndex ?? 0)
    const local = blocks.filter(block => block.lastIndex < (missing[0]?.firstIndex ?? everything))
    if (local.length === 0) refuse(missing)
    return { lastIndex, blocks: local }
  }

  const log: LocalStore['log'] = partition => {
    const whole = durable.log(partition)
    return {
      term: whole.term,
      entries(from, to, bytesMax) {
        const entries = whole.entries(from, to, bytesMax)
        refuse(missingIn(partition, from, entries.at(-1)?.index ?? 0))
        return entries
      },
      hash(index) {
        // The hash of a block's last entry stays on the disk.
        refuse(missingIn(partition, index, index).filter(({ lastIndex }) => lastIndex !== index))
        return whole.hash(index)
      },
    }
  }

  /** The entry of the durable store that has replaced this one, whose events were removed. */
  function replacementOf(entry: Entry): Entry | undefined {
    for (const partition of offloaded.keys()) {
      const [own] = durable.log(partition).entries(entry.index, entry.index, everything)
      if (own?.kind === 'removed' && Buffer.compare(own.hash, entry.hash) === 0) return own
    }
    return undefined
  }

  const archivable: Omit<ArchivableBlocks, 'fetchWith'> = {
    ends: (partition, { afterIndex, throughIndex, limit }) =>
      blocksIn(partition)
        .filter(({ lastIndex }) => afterIndex < lastIndex && lastIndex <= throughIndex)
        .slice(0, limit)
        .map((block): BlockEnd => {
          const { firstIndex, lastIndex, hash } = block
          const number = numberOf(partition, block)
          return { number, firstIndex, lastIndex, hash, isArchived: findOffloaded(number) !== undefined }
        }),
    async offload(blocks) {
      for (const { number, hash, series, increment } of blocks) {
        const found = findBlock(number)
        if (
          found === undefined ||
          Buffer.compare(found.hash, hash) !== 0 ||
          findOffloaded(number) !== undefined
        )
          continue
        const partition = partitionOf(number)
        const { firstIndex, lastIndex } = found
        const previousHash = durable.log(partition).hash(firstIndex - 1) ?? genesisHash
        const block = { number, partition, firstIndex, lastIndex, previousHash, hash, series, increment }
        offloaded.set(
          partition,
          [...offloadedIn(partition), block].sort((a, b) => a.firstIndex - b.firstIndex),
        )
        init.onOffloaded(block)
      }
    },
    async keep(blocks) {
      for (const { number, textBytes, linesBytes, text } of blocks) {
        const [block, own] = [findOffloaded(number), findBlock(number)]
        if (block === undefined || own === undefined) continue
        fetchedAtMs.set(number, init.now())
        init.onFetched(block, faultOf(block, { ...own, textBytes, linesBytes, text }))
      }
    },
    entriesLeft: entries => entries.map(entry => (entry.kind === 'command' && replacementOf(entry)) || entry),
    hadCommand(number, removed) {
      const [own] = durable.log(partitionOf(number)).entries(removed.index, removed.index, everything)
      return own?.kind === 'removed' && shortDigestIn(own.payload) === shortDigestIn(removed.payload)
    },
    lastArchived: partition => offloadedIn(partition).at(-1),
  }

  return {
    offloadedThrough: partition => offloadedIn(partition).at(-1)?.lastIndex ?? 0,
    open(store) {
      let fetchBlocks: Parameters<ArchivableBlocks['fetchWith']>[0] | undefined
      return {
        ...store,
        log,
        readBlocks,
        readPartition,
        readAggregate: (aggregate, range) => requireLocal(durable.readAggregate(aggregate, range)),
        readCommand: (aggregate, command) => requireLocal(durable.readCommand(aggregate, command)),
        archivable: {
          ...archivable,
          fetchWith(fetch) {
            fetchBlocks = fetch
          },
        },
        async fetch(blocks) {
          if (fetchBlocks === undefined) throw new HistoryOffloaded(blocks, init.location)
          await fetchBlocks(blocks)
        },
      }
    },
  }
}

function faultOf({ partition, previousHash }: OffloadedBlock, fetched: SentBlock): string | null {
  try {
    openSentBlock(partition, fetched, previousHash)
    return null
  } catch (error) {
    return String(error)
  }
}
