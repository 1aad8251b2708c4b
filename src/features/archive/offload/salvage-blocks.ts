// Finds offloaded blocks in the intact parts of damaged objects. The caller verifies each block by its hash.
import type { OffloadedBlock } from '../../../core/history/history-offloaded.ts'
import type { Entry } from '../../../raft/entry.ts'
import type { ArchiveReader } from '../format/archive-series.ts'
import { framesOf, type IncrementRef } from '../format/increment.ts'
import { readableIncrements } from '../restore/salvaging-reader.ts'

/** Yields those of the blocks whose entries are all intact, in one pass. `archive` is a salvaging reader, and all blocks begin at `from`. */
export async function* salvageBlocks(
  archive: ArchiveReader,
  { series, number }: IncrementRef,
  blocks: readonly OffloadedBlock[],
): AsyncGenerator<{ readonly block: OffloadedBlock; readonly entries: readonly Entry[] }, void, undefined> {
  const open = new Map<OffloadedBlock, Entry[]>(blocks.map(block => [block, []]))
  const range = { series, from: number, through: archive.objects(series).highest }
  for await (const increment of readableIncrements(archive, range)) {
    for await (const { partition, entries } of framesOf(increment, archive.cluster))
      for (const [block, found] of open) {
        if (block.partition !== partition) continue
        found.push(...entries.filter(({ index }) => index >= block.firstIndex && index <= block.lastIndex))
      }
    for (const [block, entries] of open) {
      if ((increment.ends.get(block.partition)?.index ?? 0) < block.lastIndex) continue
      open.delete(block)
      if (entries.length === block.lastIndex - block.firstIndex + 1) yield { block, entries }
    }
    if (open.size === 0) return
  }
}
