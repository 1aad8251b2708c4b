// Fills the lanes of the ordered cursor from three sources: the log, the tails of owners that have made room, and the
// aggregates that an operator has released from the list of parked events.

import type { StoredEvent } from '../../../core/events/record.ts'
import { Alarm } from '../../../time/alarm.ts'
import type { RereadRow } from '../backlogs/tail.ts'
import type { OrderedRows } from '../causal-order/ordered-rows.ts'
import type { RoutedRange } from '../partition/partition-routes.ts'
import type { CursorGate } from './cursor-gate.ts'
import { CursorReader } from './cursor-reader.ts'
import { type CursorInit, isKnown, laneOf } from './cursor-types.ts'
import type { Lanes } from './lanes.ts'
import { pageRows, type ReadWindow } from './read-window.ts'

/** The delay before a failed read is retried, and between checks of the node's space for tails. */
const readRetryMs = 1000

/**
 * `unopened` → `opening` → `reading` ⇄ `idle`. Nothing is read until the list of parked events is open, because it decides
 * which rows are held back. A failure leads from `opening` back to `unopened`, and from `reading` to `idle`.
 */
type Phase = 'unopened' | 'opening' | 'reading' | 'idle'

interface IntakeParts {
  readonly gate: CursorGate
  readonly window: ReadWindow
  readonly lanes: Lanes
  readonly ordered: OrderedRows | undefined
  readonly reportProgress: () => void
  readonly reportError: (error: unknown) => void
  readonly startLanes: () => void
}

export interface CursorIntake {
  readonly reader: CursorReader
  advance(): void
  receive(range: RoutedRange): void
  cancelRetry(): void
}

export function createCursorIntake(init: CursorInit, parts: IntakeParts): CursorIntake {
  const { reaction, parked } = init
  const { clock } = init.environment
  const { gate, window, lanes, ordered, reportProgress, reportError, startLanes } = parts
  const retry = new Alarm(clock, advance)
  let phase: Phase = parked === undefined ? 'idle' : 'unopened'

  /** Without the causal order, new rows of its aggregate would keep a separate lane alive, at a commit for each. */
  const takesNewRows = (): boolean =>
    gate.mayRead && !(ordered === undefined && reaction.owners?.kind === 'instance' && lanes.isEmptying)
  const canRead = (): boolean => window.readIndex < init.commitIndex() && window.hasRoom && takesNewRows()
  const canRefill = (): boolean => window.canRefill && gate.mayRead
  const canRelease = (): boolean =>
    lanes.released === undefined &&
    parked?.hasReleased === true &&
    gate.mayRead &&
    // Marks cover the events behind a parked one, so its aggregate stays on the list until the cursor has passed them.
    window.readIndex >= (init.marks?.known?.all.through ?? 0)
  const hasWork = (): boolean => canRead() || canRefill() || canRelease()
  const reader = new CursorReader(init, { window, canRead, take: takeAll, canRefill, retake })

  function advance(): void {
    if (phase === 'opening' || phase === 'reading' || gate.isOver) return
    if (window.lacksSpace) retry.within(readRetryMs)
    if (phase === 'idle' && !hasWork()) return
    phase = phase === 'idle' ? 'reading' : 'opening'
    pump().then(
      () => {
        phase = 'idle'
        // Entries may have been committed or finished while the last page ended.
        if (hasWork() || window.lacksSpace) clock.soon(advance)
      },
      (error: unknown) => {
        phase = phase === 'opening' ? 'unopened' : 'idle'
        if (gate.isOver) return
        reportError(error)
        retry.within(readRetryMs)
      },
    )
  }

  async function pump(): Promise<void> {
    if (phase === 'opening') {
      await parked?.open()
      // This precedes any read, because a reaction that starts from the beginning finds those events in the log.
      if (init.isNew === true) await parked?.handle('retry', () => true)
      phase = 'reading'
    }
    for (;;) {
      // Nothing is read meanwhile, or events of an aggregate that leaves the parked list would be missed.
      if (canRelease()) await release()
      if (!canRead() && !canRefill()) return
      if (canRead()) await reader.readPage()
      if (canRefill()) await reader.refill()
    }
  }

  function receive(range: RoutedRange): void {
    // A read or a release that is in progress relies on the read index.
    if (phase === 'idle' && takesNewRows() && window.canReceive(range)) takeAll(window.receive(range))
    else reader.declined(range.events.length)
    advance()
  }

  function takeAll(rows: readonly StoredEvent[]): void {
    reaction.prepare?.(rows.filter(row => !isKnown(init, row)))
    for (const row of rows) take(row)
    reportProgress()
    startLanes()
  }

  function take(row: StoredEvent): void {
    const name = laneOf(init, row)
    ordered?.rows.read(row)
    if (name === null || parked?.holds(row) === true) {
      window.countPassed()
      return
    }
    const lane = lanes.nameOf(row, name, ordered !== undefined)
    const owner = reaction.owners?.kind === 'instance' && lane === name ? name : undefined
    const rank = name === undefined ? undefined : ordered?.rows.rank(row, name)
    if (window.leave(row, owner, rank)) return
    window.open(row, owner)
    if (name !== undefined && rank !== undefined) ordered?.open(row, name, rank)
    lanes.add(row, lane, name === undefined)
  }

  /** A row stays in its lane even if `correlate` has changed, like one that was in memory all the time. */
  function retake(lane: string, rows: readonly RereadRow[]): void {
    window.refill(lane, rows, one => {
      const { row } = one
      if (row !== undefined && laneOf(init, row) !== null && parked?.holds(row) !== true) {
        window.open(row, lane)
        ordered?.open(row, lane, one)
        lanes.add(row, lane)
      }
      ordered?.rows.leftTail(lane, one)
    })
    reportProgress()
    startLanes()
  }

  /** Queues the next page of a released aggregate's events. */
  async function release(): Promise<void> {
    const found = await parked?.released(window.readIndex, {
      limitOf: () => pageRows,
      passes: row => reaction.laneOf(row) !== null,
    })
    if (found === undefined) return
    lanes.addReleased(found.from, found.rows)
    startLanes()
  }

  return { reader, advance, receive, cancelRetry: () => retry.cancel() }
}
