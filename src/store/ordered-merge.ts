// Merges partitions into the global order (`core/history/event-order.ts`), one stage of a cut at a time. As with a plain merge,
// the reader's checkpoints fully describe its progress.
import { cutsPartition, type Stage, toCut } from '../core/history/event-order.ts'
import type { EventPage } from './event-page.ts'
import {
  type MergedRun,
  type MergeRange,
  type MergeStep,
  PartitionMerge,
  stepBytesMax,
} from './partition-merge.ts'

/** The limit on stages per step, because stages without events also take time. */
const stagesMax = 256

type Ranges = Map<number, MergeRange>

const rangeOf = (ranges: Ranges, partition: number): MergeRange =>
  ranges.get(partition) ?? { partition, afterIndex: 0, throughIndex: Number.POSITIVE_INFINITY }

const unread = (stage: Stage, ranges: Ranges): Stage =>
  stage.filter(([partition, index]) => rangeOf(ranges, partition).afterIndex < index)

export class OrderedMerge<Page extends EventPage> {
  readonly #merge: PartitionMerge<Page>
  readonly #readCuts: (afterIndex: number) => Promise<EventPage>
  /** The stages of the last page of cuts that the checkpoints have not passed, with the indexes of their cuts. */
  #stages: readonly { readonly stage: Stage; readonly index: number }[] = []
  /** All cuts up to this index have been read. */
  #scannedThrough: number | undefined
  /** Counts the calls of `forget`. */
  #generation = 0
  #isEarly = true

  /** `readCuts` returns the cuts after an index of partition 1. */
  constructor(
    limits: ConstructorParameters<typeof PartitionMerge>[0],
    readCuts: (afterIndex: number) => Promise<EventPage>,
  ) {
    this.#merge = new PartitionMerge(limits)
    this.#readCuts = readCuts
  }

  /** Whether the last step began in the middle of a cut, or found that the first cut is still missing. */
  get isEarly(): boolean {
    return this.#isEarly
  }

  /** The reader had finished the cuts up to this index of partition 1 when the last step began. */
  get passed(): number | undefined {
    const [next] = this.#stages
    return next === undefined ? this.#scannedThrough : next.index - 1
  }

  /**
   * Drops the read-ahead. A step in progress then returns no runs. If the checkpoints are not from the order, `passed`
   * is the index up to which they have finished the cuts.
   */
  forget(passed?: number): void {
    this.#merge.forget()
    this.#stages = []
    this.#scannedThrough = passed
    this.#generation += 1
  }

  /**
   * Works like the step of a `PartitionMerge`, but never leaves a partition out: it ends where a read fails or a cut
   * exceeds a range. A partition without a range is read from its start. It rejects only if it has no runs to return.
   */
  async step(allRanges: readonly MergeRange[], step: MergeStep<Page>): Promise<readonly MergedRun<Page>[]> {
    const generation = this.#generation
    const ranges: Ranges = new Map(allRanges.map(range => [range.partition, range]))
    this.#isEarly = true
    await this.#findStages(ranges)
    this.#isEarly = this.#stages.length > 0 || rangeOf(ranges, cutsPartition).afterIndex === 0
    const runs: MergedRun<Page>[] = []
    let room = step.eventsMax
    let bytes = 0
    for (const { stage } of this.#stages.slice(0, stagesMax)) {
      const found = await this.#mergeStage(stage, ranges, { ...step, eventsMax: room })
      if (generation !== this.#generation) return []
      for (const run of found.runs) {
        ranges.set(run.partition, { ...rangeOf(ranges, run.partition), afterIndex: run.throughIndex })
        runs.push(run)
        room -= run.events.length
        bytes += run.bytes
      }
      // After some runs, the next step meets the error again.
      if (runs.length === 0 && found.error !== undefined) throw found.error
      if (room <= 0 || bytes >= stepBytesMax || unread(stage, ranges).length > 0) break
    }
    return runs
  }

  /** Afterwards, the first stage is unfinished, or there is no further cut yet. */
  async #findStages(ranges: Ranges): Promise<void> {
    const generation = this.#generation
    const { afterIndex, throughIndex: head } = rangeOf(ranges, cutsPartition)
    for (;;) {
      const next = this.#stages.findIndex(({ stage }) => unread(stage, ranges).length > 0)
      this.#stages = next === -1 ? [] : this.#stages.slice(next)
      const from = this.#scannedThrough ?? afterIndex
      if (next !== -1 || head <= from) return
      const { events, throughIndex } = await this.#readCuts(from)
      if (generation !== this.#generation) return
      this.#scannedThrough = events.at(-1)?.index ?? throughIndex
      if (events.length === 0) return
      this.#stages = events.map(toCut).flatMap(({ stages, index }) => stages.map(stage => ({ stage, index })))
    }
  }

  async #mergeStage(
    stage: Stage,
    ranges: Ranges,
    step: MergeStep<Page>,
  ): Promise<{ readonly runs: readonly MergedRun<Page>[]; readonly error?: unknown }> {
    const headOf = (partition: number): number => rangeOf(ranges, partition).throughIndex
    const ends = new Map(unread(stage, ranges))
    if ([...ends].some(([partition, end]) => end > headOf(partition))) return { runs: [] }
    for (const partition of ends.keys()) ranges.set(partition, rangeOf(ranges, partition))
    // The other partitions get empty ranges, and so keep their read-ahead for later stages.
    const clipped = [...ranges.values()].map(({ partition, afterIndex }) => ({
      partition,
      afterIndex,
      throughIndex: ends.get(partition) ?? afterIndex,
    }))
    /** The first read that failed. Only the runs up to `previous` are certain to precede the unread entries. */
    let gap: { readonly previous: MergedRun<Page> | undefined; readonly error?: unknown } | undefined
    const runs = await this.#merge.step(clipped, {
      ...step,
      async read(range, limit, previous) {
        if (gap !== undefined) return undefined
        try {
          const page = await step.read({ ...range, throughIndex: headOf(range.partition) }, limit, previous)
          if (page === undefined) gap ??= { previous }
          return page
        } catch (error) {
          gap ??= { previous, error }
          return undefined
        }
      },
    })
    if (gap === undefined) return { runs }
    const { previous, error } = gap
    return { runs: previous === undefined ? [] : runs.slice(0, runs.indexOf(previous) + 1), error }
  }
}
