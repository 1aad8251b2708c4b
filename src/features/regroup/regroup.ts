// Gives a backup another layout on its way into a new store.
import { Readable } from 'node:stream'
import { endsAtStop, type UnfinishedCalls } from '../../aggregates/stop-marker.ts'
import { invariant } from '../../core/assert.ts'
import type { Positions } from '../../core/history/position.ts'
import { formatToken, parseToken } from '../../core/history/token.ts'
import type { KeyReader } from '../../store/key-store.ts'
import type { BackupPart, HistoryRewrite } from '../backup/index.ts'
import { type ChangedGroup, changedGroups, type Layout } from './layout.ts'
import { type OldHistory, readHistory } from './read-history.ts'
import { HistoryRewriter } from './rewrite-history.ts'
import type { Spool } from './spool.ts'
import { type Expected, verifyStore } from './verify-store.ts'

/** The next transaction is prepared while the store's thread writes the previous one. */
const batchesAhead = 10

export interface RegroupOptions extends Layout {
  readonly spool: Spool
  /** The encryption keys. They are first used when the whole backup is read. */
  readonly keys: KeyReader
  /** It must leave a turn to other work, and may throw to end the regrouping. */
  readonly onProgress: (phase: 'regrouping' | 'verifying', done: number, total: number) => Promise<void>
}

export interface RegroupReport {
  readonly partitionsBefore: number
  readonly changedGroups: readonly ChangedGroup[]
  /** The types that have events but no code, and therefore keep their group. */
  readonly typesWithoutCode: readonly string[]
  /** The number of application events in each new partition, from partition 1. */
  readonly eventsPerPartition: readonly number[]
  /** The commands whose aggregates are now in different partitions. */
  readonly splitCommands: number
  /** The entries that stand for removed events. Splitting a partition multiplies them. */
  readonly placeholders: number
  /** Whether the backup ends at a complete `stop-writes`. */
  readonly wereWritesStopped: boolean
  /** The calls and leases that outlasted `stop-writes`, and are repeated. */
  readonly repeatedCalls: readonly UnfinishedCalls[]
}

export interface Regrouping extends HistoryRewrite {
  /** Available once the restore has succeeded. */
  report(): RegroupReport
}

const sumOf = (positions: Positions): number => [...positions.values()].reduce((sum, index) => sum + index, 0)

export function createRegrouping(options: RegroupOptions): Regrouping {
  const { spool, onProgress } = options
  let result: { readonly expected: Expected; readonly report: RegroupReport } | undefined
  function resultNow(): NonNullable<typeof result> {
    invariant(result !== undefined, 'the history is rewritten before it is verified or reported')
    return result
  }

  async function* rewrite(parts: AsyncIterable<BackupPart>): AsyncGenerator<BackupPart> {
    const old = await readHistory(parts, options, spool)
    const { summary, settings } = old
    const rewriter = new HistoryRewriter(old, options, options.keys)
    const total = sumOf(parseToken(summary.token))
    async function* batches(): AsyncGenerator<readonly BackupPart[]> {
      for (const batch of rewriter.run()) {
        yield batch
        await onProgress('regrouping', rewriter.counts.oldEntries, total)
      }
    }
    for await (const batch of Readable.from(batches(), { highWaterMark: batchesAhead })) yield* batch
    spool.remove()
    const { logs, order, readers, historyEnds } = rewriter
    const heads = logs.heads()
    const expected = {
      settings,
      historyEnds,
      heads,
      hash: order.digest(),
      readers: readers.progress,
    }
    result = { expected, report: reportOf(old, rewriter, options) }
    const cluster = {
      ...settings,
      regrouped: rewriter.oldEnds.record(old, heads, result.report.wereWritesStopped),
    }
    yield {
      type: 'end',
      summary: { ...summary, cluster, token: formatToken(heads), entries: sumOf(heads) },
    }
  }

  return {
    async *rewrite(parts) {
      try {
        yield* rewrite(parts)
      } finally {
        spool.close()
      }
    },
    verify(store) {
      const { expected } = resultNow()
      return verifyStore(store, expected, entries => onProgress('verifying', entries, sumOf(expected.heads)))
    },
    report: () => resultNow().report,
  }
}

function reportOf(
  { summary: { cluster }, partitions }: OldHistory,
  { types, events, counts }: HistoryRewriter,
  layout: Layout,
): RegroupReport {
  const stops = partitions.map(({ stop }) => stop)
  const wereWritesStopped = endsAtStop(stops, cluster.clusterId)
  return {
    partitionsBefore: cluster.partitions,
    changedGroups: changedGroups(cluster, layout),
    typesWithoutCode: [...types].filter(type => !layout.aggregates.some(one => one.type === type)).sort(),
    eventsPerPartition: events,
    splitCommands: counts.splitCommands,
    placeholders: counts.placeholders,
    wereWritesStopped,
    repeatedCalls: wereWritesStopped ? stops.flatMap(stop => stop?.unfinished ?? []) : [],
  }
}
