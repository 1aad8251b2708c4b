// What all parts of the check work with.

import type { EventEnvelope } from '../../core/events/event.ts'
import { type EventFilter, passesSinceRenamed } from '../../core/events/event-filter.ts'
import { fitRow } from '../../core/events/fit-event.ts'
import type { EventLocator, StoredEvent } from '../../core/events/record.ts'
import { toEventEnvelope } from '../../store/event-envelope.ts'
import type { HistoryFacts } from '../history/read-history.ts'
import type { ScratchHistory } from '../history/scratch-history.ts'
import { type CheckName, finding, type ReleaseFinding, type Subject } from './finding.ts'
import type { Redaction } from './redaction.ts'
import type { Release } from './release.ts'
import type { UserCode } from './user-code.ts'

/** `done` and `total` count log entries or events. */
export type ReportProgress = (phase: string, done: number, total: number) => void

export interface CheckContext {
  /** The code that is about to be deployed. */
  readonly next: Release
  /** The code that runs now, or null if it was not named. */
  readonly old: Release | null
  readonly history: ScratchHistory
  readonly facts: HistoryFacts
  /** True if events are missing from `history`, so that a reader may fail only for lack of them. */
  readonly isPartial: boolean
  /** True if the operator asked for a sample. */
  readonly isSample: boolean
  readonly code: UserCode
  readonly redaction: Redaction
  readonly onProgress: ReportProgress
}

/** Reports a part that was not checked for lack of events. Any other gap than a sample has a finding of its own. */
export const leftOut = (
  { isSample }: Pick<CheckContext, 'isSample'>,
  ...about: readonly [CheckName, Subject, text: string]
): ReleaseFinding => ({ ...finding('skipped', ...about), ...(isSample && { isOutsideSample: true }) })

/** Returns what a reader of this release receives for a stored event: nothing, the upcast event, or its parts. */
export function deliveredBy(
  release: Release,
  filter: EventFilter,
  row: StoredEvent,
  onUpcastError?: (row: StoredEvent, error: unknown) => void,
): readonly StoredEvent[] {
  const aggregate = release.aggregates.get(row.aggregateType)?.definition
  let rows: readonly StoredEvent[] = [row]
  try {
    if (aggregate !== undefined) rows = fitRow(aggregate, row)
  } catch (error) {
    // No reader receives a misfit. The check of the aggregate reports it.
    rows = []
    if (passesSinceRenamed(filter, row, release.renamed)) onUpcastError?.(row, error)
  }
  return rows.filter(one => passesSinceRenamed(filter, one, release.renamed))
}

/** Returns the event that a timer refers to, or undefined if it is removed or not in the checked part of the history. */
export function eventAt(
  { history }: CheckContext,
  release: Release,
  { aggregate, sequence, part = 1 }: EventLocator,
): EventEnvelope | undefined {
  const rows = [...history.ofAggregate(aggregate, sequence, sequence)].flat()
  const row = rows.flatMap(one => deliveredBy(release, {}, one))[part - 1]
  return row && toEventEnvelope(row)
}

/** A reader receives upcast events, so an aggregate can change its results even if the reader does not import that aggregate. */
export function hasChangedUpcasts({ next, old }: CheckContext, filter: EventFilter | undefined): boolean {
  return (filter?.aggregateTypes ?? [...next.aggregates.keys()]).some(type => {
    const versions = [next.aggregates.get(type), old?.aggregates.get(type)]
    return (
      versions[0]?.hash !== versions[1]?.hash && versions.some(one => one?.definition.upcast !== undefined)
    )
  })
}

/** Reports the progress after each page. */
export function* withProgress<Item>(
  { onProgress }: Pick<CheckContext, 'onProgress'>,
  phase: string,
  total: number,
  pages: Iterable<readonly Item[]>,
): Generator<readonly Item[]> {
  let done = 0
  onProgress(phase, done, total)
  for (const page of pages) {
    yield page
    done += page.length
    onProgress(phase, done, total)
  }
}
