// Indexes the runs of a workflow in the partitions that this node leads, so that a filter or a count need not read them all.
//
// Runs write nothing for this. The first request reads each run once, and from then on the index follows the committed
// log. It is discarded after any error, when the node leads other partitions, and when it is no longer used.
import { removedEventType } from '../../core/aggregate/system-types.ts'
import { messageOf } from '../../core/errors.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import type { Log } from '../../core/log.ts'
import { instanceType, reactedType } from '../../readers/process/process-aggregate.ts'
import { schedulerId } from '../../readers/process/workflow/scheduler.ts'
import { readWithFetch } from '../../store/read-with-fetch.ts'
import { scanPages } from '../../store/scan-pages.ts'
import { throttledLog } from '../../time/throttled-log.ts'
import { repeat, sharingNext, within } from '../../time/waiting.ts'
import {
  dataOf,
  type Heads,
  type LocalInstancesNeeds,
  localSteps,
  readHeads,
  readRun,
} from './local-instances.ts'
import { positionOf, statusOf } from './run-position.ts'
import { explainTableError, type IndexedRun, RunTable } from './run-table.ts'

/** How long a request waits for an index that is being filled, and for one that only lags. The work continues without it. */
const waitMsMax = { filling: 50, filled: 1000 }
const followIntervalMs = 2000
/** While the logs grow by more entries than this in an interval, only requests advance the index, so it slows no run down. */
const busyEntriesMin = 1000
/** With a greater lag, filling a new index is likely to be faster. */
const lagEntriesMax = 2_000_000
const unusedMsMax = 86_400_000
/** Each of these reads is one page of the read budget. */
const idsPerRead = 250
const runsPerRead = 32
const rowsPerRead = 200
const entriesPerRead = 2000

const discarded = new Error('the index is discarded')

export interface RunIndexesNeeds extends LocalInstancesNeeds {
  readonly log: Log
  readonly closed: AbortSignal
}

/** `heads` says how far the table has followed each partition. Both are valid only during the call. */
type ReadIndex<Result> = (table: Pick<RunTable, 'select' | 'counts'>, heads: Heads) => Result

/** Reads an index of exactly these partitions that has reached these heads. Resolves with undefined if that takes longer. */
export type UseRunIndex = <Result>(
  process: string,
  heads: Heads,
  read: ReadIndex<Result>,
) => Promise<Result | undefined>

interface FollowedIndex {
  /** Aborted with `discarded`, or with the error of the index. */
  readonly ended: AbortController
  covers(heads: Heads): boolean
  /** Resolves with undefined if the index does not reach the heads in time. */
  use<Result>(heads: Heads, read: ReadIndex<Result>): Promise<Result | undefined>
}

export function createRunIndexes(needs: RunIndexesNeeds): UseRunIndex {
  const indexes = new Map<string, FollowedIndex>()
  needs.closed.addEventListener('abort', () => {
    for (const { ended } of indexes.values()) ended.abort(discarded)
  })

  return async (process, heads, read) => {
    if (needs.closed.aborted) return undefined
    const known = indexes.get(process)?.ended
    if (indexes.get(process)?.covers(heads) === false) known?.abort(discarded)
    // An index that has failed stays until it has thrown its error to a request.
    if (known?.signal.reason === discarded) indexes.delete(process)
    const index = indexes.getOrInsertComputed(process, () => followRuns(needs, process, heads))
    try {
      return await index.use(heads, read)
    } catch (error) {
      if (indexes.get(process) === index) indexes.delete(process)
      index.ended.abort(discarded)
      if (error === discarded) return undefined
      throw explainTableError(error)
    }
  }
}

function followRuns(needs: RunIndexesNeeds, process: string, first: Heads): FollowedIndex {
  const { clock, log, store, readBudget, partitionOf } = needs
  const type = instanceType(process)
  const table = new RunTable()
  const heads = new Map(first)
  const wanted = new Map(first)
  const ended = new AbortController()
  const { signal } = ended
  let polled = first
  let isFilled = false
  let usedMs = clock.now()

  async function nextPage(): Promise<void> {
    await readBudget.nextPage(clock.now() - usedMs < followIntervalMs ? 'awaited' : 'background')
    signal.throwIfAborted()
  }

  async function fill(): Promise<void> {
    const steps = localSteps(store, partitionOf, first)
    for (let id: string | undefined = ''; id !== undefined;) {
      await nextPage()
      const listed = await steps.list({ type, after: { type, id }, limit: idsPerRead })
      const own = listed.filter(
        key => key.sequence > 0 && key.id !== schedulerId && first.has(partitionOf(key)),
      )
      for (const [at, key] of own.entries()) {
        if (at % runsPerRead === 0) await nextPage()
        const run = await readRun(steps, key, nextPage)
        if (run !== undefined)
          table.replace(key.id, undefined, { ...run, sequence: key.sequence, version: run.version ?? 1 })
      }
      id = listed.at(-1)?.id
    }
    isFilled = true
  }

  async function catchUp(partition: number, afterIndex: number, throughIndex: number): Promise<void> {
    const range = { throughIndex, limit: rowsPerRead, entriesMax: entriesPerRead }
    async function read(afterIndex: number) {
      await nextPage()
      const filter = { aggregateTypes: [type] }
      return await readWithFetch(store, () =>
        store.readPartition(partition, { ...range, afterIndex, filter }),
      )
    }
    for await (const page of scanPages(read, { partition, afterIndex, throughIndex })) {
      for (const [id, rows] of Map.groupBy(page.events, row => row.aggregateId)) {
        if (id === schedulerId) continue
        const before = table.get(id)
        table.replace(id, before, rows.reduce(applyRow, before))
      }
      heads.set(partition, page.throughIndex)
    }
  }

  const update = sharingNext(async (): Promise<void> => {
    try {
      if (!isFilled) await fill()
      for (const [partition, head] of wanted) await catchUp(partition, heads.get(partition) ?? 0, head)
    } catch (thrown) {
      signal.throwIfAborted()
      const error = explainTableError(thrown)
      const text = `workflow/${process}: its runs cannot be indexed: ${messageOf(error)}`
      throttledLog(log, clock, text).warn({ process }, text)
      ended.abort(error)
      throw error
    }
  })

  function reach(newer: Heads): Promise<void> {
    for (const [partition, head] of newer) wanted.set(partition, Math.max(head, wanted.get(partition) ?? 0))
    return update()
  }

  const stopFollowing = repeat(clock, followIntervalMs, async () => {
    if (clock.now() - usedMs > unusedMsMax) return ended.abort(discarded)
    try {
      const newer = await readHeads(needs, [...first.keys()])
      const isBusy = entriesIn(newer) - entriesIn(polled) >= busyEntriesMin
      polled = newer
      if (!isBusy) await reach(newer)
      else if (entriesIn(newer) - entriesIn(wanted) > lagEntriesMax) ended.abort(discarded)
    } catch (error) {
      log.debug({ process, error: messageOf(error) }, 'workflow: the index of its runs is discarded')
      ended.abort(discarded)
    }
  })
  signal.addEventListener('abort', () => {
    stopFollowing()
    table.close()
  })

  return {
    ended,
    covers: others => others.size === first.size && others.keys().every(one => first.has(one)),
    async use(newer, read) {
      usedMs = clock.now()
      const reaching = reach(newer).then(() => true)
      const isReached = await within(clock, waitMsMax[isFilled ? 'filled' : 'filling'], reaching)
      signal.throwIfAborted()
      return isReached ? read(table, heads) : undefined
    },
  }
}

const entriesIn = (heads: Heads): number => heads.values().reduce((sum, head) => sum + head, 0)

const unknownRun: IndexedRun = { ...positionOf(undefined, false), sequence: 0, version: 1 }

/** Returns undefined once retention removes the run. */
function applyRow(before: IndexedRun | undefined, row: StoredEvent): IndexedRun | undefined {
  const { sequence } = row
  if (row.type === removedEventType) return undefined
  if (row.type !== reactedType) return before && { ...before, sequence }
  const run = before ?? unknownRun
  const step = dataOf(row)
  const isEnded = step.ended === true
  const hasMoved = 'state' in step || (isEnded && statusOf(run.runStatus) === 'running')
  const version = step.turn?.version ?? step.version ?? run.version
  return { ...run, ...(hasMoved && positionOf(step.state, isEnded)), sequence, version }
}
