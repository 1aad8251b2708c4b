// Loads the marks that earlier cursors of a reaction have written, and says which events they cover.
import { type EventFilter, passesSinceRenamed, type RenamedTypes } from '../../../core/events/event-filter.ts'
import type { StoredEvent } from '../../../core/events/record.ts'
import { nextTurn } from '../../../time/waiting.ts'
import { type CheckpointPositions, isSameFilter } from '../checkpoint/checkpoint-keys.ts'
import { type CheckpointWriterInit, retryCheckpoint } from '../checkpoint/checkpoint-writer.ts'
import type { ReactionLog } from '../reaction.ts'
import {
  type DoneRecord,
  doneKey,
  type MarkScope,
  markedType,
  marksKey,
  runsOf,
  throughOf,
} from './done-records.ts'
import { IndexRuns, type Run } from './index-runs.ts'

const pageRecords = 5

/** A stored record, which is obsolete once the position has reached `through`. */
export interface LiveRecord {
  readonly sequence: number
  readonly through: number
}

export type StoredMarks = readonly (readonly [sequence: number, record: DoneRecord])[]

interface Marked {
  readonly filter: EventFilter
  readonly runs: IndexRuns
}

export class KnownMarks {
  readonly records: readonly LiveRecord[]
  /** The entries that any record names. A lane on the list of parked events must read its events among them. */
  readonly all: IndexRuns
  readonly #own: IndexRuns
  /** The marks that were written under other filters. */
  readonly #others: readonly Marked[]
  readonly #renamed: RenamedTypes
  readonly #isPast: (index: number) => boolean

  /** `checkpoint` is the reaction's stored position. A cursor reads up to there only for a backfill. */
  constructor(
    stored: StoredMarks,
    init: MarkScope & {
      readonly checkpoint: number
      /** Up to this index, an entry that was marked under an earlier filter has no wanted events left. */
      readonly filterFrom: number
      readonly renamed: RenamedTypes
    },
  ) {
    const records = stored.map(([sequence, record]) => ({ ...record, sequence, runs: runsOf(record) }))
    const applying = ({ runs, backfill }: (typeof records)[number]): readonly Run[] => {
      const first = backfill === init.backfill ? 0 : init.checkpoint + 1
      return runs.flatMap(([from, through]): Run[] =>
        through < first ? [] : [[Math.max(from, first), through]],
      )
    }
    const byFilter = Map.groupBy(records, ({ filter }) =>
      isSameFilter(filter, init.filter) ? null : JSON.stringify(filter),
    )
    this.records = records.map(({ sequence, runs }) => ({ sequence, through: runs.at(-1)?.[1] ?? 0 }))
    this.all = new IndexRuns(records.flatMap(({ runs }) => runs))
    this.#own = new IndexRuns(byFilter.get(null)?.flatMap(applying) ?? [])
    this.#others = [...byFilter].flatMap(([name, some]) =>
      name === null ? [] : { filter: some[0]?.filter ?? {}, runs: new IndexRuns(some.flatMap(applying)) },
    )
    this.#renamed = init.renamed
    this.#isPast = index => index > init.checkpoint && index <= init.filterFrom
  }

  isDone(row: StoredEvent): boolean {
    const covers = ({ filter, runs }: Marked): boolean =>
      runs.has(row.index) && (this.#isPast(row.index) || passesSinceRenamed(filter, row, this.#renamed))
    return this.#own.has(row.index) || this.#others.some(covers)
  }

  /** Returns how far a cursor that has read up to this index may jump. */
  skip(index: number): number {
    return this.#own.skip(index)
  }
}

/** Returns undefined if the checkpoint names no marks, or the leadership has ended. It reads nothing then. */
export async function loadMarks(
  init: Omit<CheckpointWriterInit, 'term' | 'known'>,
  reaction: string,
  positions: CheckpointPositions,
): Promise<StoredMarks | undefined> {
  const { environment, partition } = init
  const after = positions[marksKey(reaction)]
  if (after === undefined) return undefined
  async function read(after: number): Promise<StoredMarks> {
    // No record may be missed, even during a restore point. The lanes on the list would end before their marked events.
    const { sequence: last } = await environment.load(partition, doneKey(reaction, partition))
    return await readMarks(environment.store, { reaction, partition, after, last }, () =>
      nextTurn(environment.clock),
    )
  }
  return await retryCheckpoint(init, () => read(after), 'read')
}

export const markedThrough = (stored: StoredMarks = []): number =>
  stored.reduce((last, [, record]) => Math.max(last, throughOf(record)), 0)

/** Returns the records after the sequence `after`, up to `last` or the end of the log. `pause` yields to other work between pages. */
export async function readMarks(
  store: Pick<ReactionLog, 'readAggregate'>,
  {
    reaction,
    partition,
    after,
    last,
  }: { readonly reaction: string } & Readonly<Record<'partition' | 'after' | 'last', number>>,
  pause: () => Promise<void>,
): Promise<StoredMarks> {
  const range = { partition, throughIndex: Number.MAX_SAFE_INTEGER, limit: pageRecords }
  const records: [number, DoneRecord][] = []
  for (let fromSequence = after + 1; fromSequence <= last; fromSequence += pageRecords) {
    const rows = await store.readAggregate(doneKey(reaction, partition), { ...range, fromSequence })
    if (rows.length === 0) break
    // A restore from a damaged archive replaces lost records with placeholders.
    for (const { sequence, type, data } of rows)
      if (type === markedType) records.push([sequence, JSON.parse(data) as DoneRecord])
    await pause()
  }
  return records
}
