// Plans the restore of a history with gaps, in a first pass over it. Every lost log index gets a replacement entry, so that all other events keep
// their positions. Some of these entries hold placeholders for lost events, so that every aggregate keeps its sequence numbers. The placeholders
// precede the events that reveal them, which is why the history is read twice.

import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import {
  isSystemType,
  pastIdPrefix,
  processPrefix,
  type Released,
  releasedEventType,
  removedEventType,
} from '../../core/aggregate/system-types.ts'
import type { CommandRecord, RecordedEvent } from '../../core/events/record.ts'
import { lostEvent } from '../../core/history/lost-events.ts'
import { limits } from '../../core/limits.ts'
import { reactedType } from '../../readers/process/process-aggregate.ts'
import { checkpointPartKey, checkpointType } from '../../readers/reactions/checkpoint/checkpoint-aggregate.ts'
import { decodeRecord } from '../../store/record-codec.ts'
import type { BackupHeader, BackupSummary, Gap } from './backup-contents.ts'
import { type BackupProgress, readToEnd } from './save-backup.ts'

export interface AffectedAggregate extends AggregateKey {
  /**
   * The number of events that are known to be lost. It is 0 if the archive does not show whether the aggregate had
   * events in a lost range.
   */
  readonly lostEvents: number
}

export interface LossPlan {
  readonly summary: BackupSummary
  readonly quarantined: readonly AffectedAggregate[]
  /** The number of process instances that are known to have lost steps. They are not quarantined. */
  readonly processInstances: number
  /** The records that go into the first entries of a gap. */
  placeholdersIn(gap: Gap): readonly CommandRecord[]
  /** The records that follow the partition's history. Each marks an aggregate whose last events may be lost. */
  markersIn(partition: number, timeMs: number): readonly CommandRecord[]
}

/** Missing sequences of one aggregate, which lay between two log indexes. */
interface Hole {
  readonly firstSequence: number
  readonly count: number
  readonly afterIndex: number
  readonly beforeIndex: number
  /** The time of the event that follows. */
  readonly timeMs: number
}

interface Stream {
  readonly aggregate: AggregateKey
  sequence: number
  index: number
  hasEnded: boolean
  holes: readonly Hole[]
}

interface Survey {
  readonly streams: Map<string, Stream>
  readonly gaps: { readonly gap: Gap; readonly placeholders: CommandRecord[] }[]
}

const noHoles: readonly Hole[] = []

/** Needs memory in proportion to the number of aggregates. Throws what reading a backup throws. */
export async function planLoss(
  source: AsyncIterable<Uint8Array>,
  name: string,
  options: BackupProgress & { readonly signal: AbortSignal },
): Promise<LossPlan> {
  const surveys = new Map<number, Survey>()
  const surveyOf = (partition: number): Survey => {
    return surveys.getOrInsertComputed(partition, () => ({ streams: new Map(), gaps: [] }))
  }
  const summary = await readToEnd(source, name, {
    ...options,
    onPart(part) {
      options.signal.throwIfAborted()
      if (part.type === 'gap') surveyOf(part.gap.partition).gaps.push({ gap: part.gap, placeholders: [] })
      if (part.type !== 'entries') return
      for (const { kind, index, payload } of part.entries)
        if (kind === 'command') addRecord(surveyOf(part.partition), decodeRecord(payload), { ...part, index })
    },
  })
  for (const [partition, survey] of surveys) {
    if (survey.gaps.length === 0) surveys.delete(partition)
    else assignHoles(survey)
  }
  const isAffected = affectedIn(summary)
  const streams = [...surveys.values()].flatMap(survey =>
    [...survey.streams.values()].filter(stream => stream.holes.length > 0 || mayLackEnd(survey, stream)),
  )
  return {
    summary,
    quarantined: streams.filter(isAffected).map(({ aggregate, holes }) => ({
      ...aggregate,
      lostEvents: holes.reduce((sum, { count }) => sum + count, 0),
    })),
    processInstances: streams.filter(({ aggregate, holes }) => isProcess(aggregate) && holes.length > 0)
      .length,
    placeholdersIn: ({ partition, firstIndex }) =>
      surveys.get(partition)?.gaps.find(({ gap }) => gap.firstIndex === firstIndex)?.placeholders ?? [],
    markersIn(partition, timeMs) {
      const survey = surveyOf(partition)
      return [...survey.streams.values()]
        .filter(stream => isAffected(stream) && mayLackEnd(survey, stream))
        .map(({ aggregate, sequence }) =>
          recordOf(aggregate, sequence + 1, timeMs, [lostEvent({ isCertain: false })]),
        )
    },
  }
}

/** Aggregates that the restore deletes anyway need no quarantine. */
function affectedIn({ removedLater }: BackupHeader): (stream: Stream) => boolean {
  const deleted = new Set(removedLater?.aggregates.map(aggregateName))
  return ({ aggregate }) => !isSystemType(aggregate.type) && !deleted.has(aggregateName(aggregate))
}

const mayLackEnd = ({ gaps }: Survey, { hasEnded, index }: Stream): boolean =>
  !hasEnded && index < (gaps.at(-1)?.gap.firstIndex ?? 0)

const isProcess = ({ type }: AggregateKey): boolean => type.startsWith(processPrefix)

function addRecord(
  survey: Survey,
  { aggregate, firstSequence, events, timeMs }: CommandRecord,
  { partition, index }: { readonly partition: number; readonly index: number },
): void {
  /** Notes that the aggregate had all sequences before `nextSequence`. Without a gap in between, the missing ones were removed on purpose. */
  function expect(key: AggregateKey, nextSequence: number): Stream {
    const name = aggregateName(key)
    const stream = survey.streams.getOrInsertComputed(name, () => ({
      aggregate: key,
      sequence: 0,
      index: 0,
      hasEnded: false,
      holes: noHoles,
    }))
    const count = nextSequence - stream.sequence - 1
    if (count <= 0 || !mayLackEnd(survey, stream)) return stream
    const hole = {
      firstSequence: stream.sequence + 1,
      count,
      afterIndex: stream.index,
      beforeIndex: index,
      timeMs,
    }
    return Object.assign(stream, { holes: [...stream.holes, hole], sequence: nextSequence - 1, index })
  }

  // Checkpoints are stored in numbered parts, and the search for the newest part relies on there being no missing number.
  if (aggregate.type === checkpointType)
    for (let part = Number(aggregate.id.split('.')[1]) - 1; part > 0; part -= 1) {
      if (survey.streams.has(aggregateName(checkpointPartKey(partition, part)))) break
      expect(checkpointPartKey(partition, part), 2)
    }
  const stream = expect(aggregate, firstSequence)
  stream.sequence = firstSequence + events.length - 1
  stream.index = index
  stream.hasEnded = events.at(-1)?.type === removedEventType
  for (const { type, data } of events) {
    // The events before this one no longer count, so their loss does not matter.
    if (type === removedEventType) stream.holes = noHoles
    if (type !== releasedEventType || !isSystemType(aggregate.type)) continue
    // Events are released only if a glyn.Removed follows them. If that one is lost, a placeholder must keep its sequence.
    const released = JSON.parse(data) as Released
    for (const [id, through] of released.through) expect({ type: released.type, id }, through + 2)
  }
}

/**
 * Assigns the holes to lost entries, earliest deadline first. The lost events fitted into those entries, so their placeholders fit, too. Only
 * events that were also removed can be left over, and the store refuses to load an aggregate with such a hole.
 */
function assignHoles({ streams, gaps }: Survey): void {
  const holes = [...streams.values()].flatMap(({ aggregate, holes }) =>
    holes.map(hole => ({ aggregate, ...hole })),
  )
  for (const hole of holes.sort((a, b) => a.beforeIndex - b.beforeIndex)) {
    const { aggregate, afterIndex, beforeIndex, timeMs } = hole
    const event = isProcess(aggregate) ? emptyStep : lostEvent({ isCertain: true })
    let placed = 0
    for (const { gap, placeholders } of gaps) {
      if (gap.firstIndex <= afterIndex || gap.lastIndex >= beforeIndex) continue
      while (placed < hole.count && placeholders.length <= gap.lastIndex - gap.firstIndex) {
        const count = Math.min(hole.count - placed, limits.eventsPerCommandMax)
        placeholders.push(recordOf(aggregate, hole.firstSequence + placed, timeMs, Array(count).fill(event)))
        placed += count
      }
    }
  }
}

/** A process instance counts its steps, so a lost step is replaced by a step that does nothing. */
const emptyStep: RecordedEvent = { type: reactedType, version: 1, data: '{"input":{"type":"none"}}' }

/** Handlers and processes skip events whose command id marks them as past. */
const recordOf = (
  aggregate: AggregateKey,
  firstSequence: number,
  timeMs: number,
  events: readonly RecordedEvent[],
): CommandRecord => ({
  aggregate,
  commandId: `${pastIdPrefix}lost/${firstSequence}`,
  firstSequence,
  timeMs,
  metadata: '{}',
  events,
})
