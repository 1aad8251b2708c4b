// What the simulator knows about one event of one activity.

import type { StoredEvent } from '../../../core/events/record.ts'
import { durationMs } from '../../../core/text/delay.ts'
import type { ActivityStep } from '../../../readers/activity/activity-steps.ts'
import type { NormalHandler } from '../../../readers/handler/define-handler.ts'
import type { SimulatedProcess } from '../world/simulated-process.ts'
import type { WatchedCommand } from './command-watch.ts'

/** A committed result or page. */
export interface RecordedResult {
  readonly cursor?: string | undefined
  readonly gaveUp?: ActivityStep['gaveUp']
  readonly content: string
  /** The number of steps of all activities that were committed before it. */
  readonly ordinal: number
  readonly commands: readonly WatchedCommand[]
}

/** What `handle` or `onGiveUp` has returned. */
export interface Answer {
  readonly content: string
  /** Undefined for `onGiveUp`. */
  readonly page: number | undefined
  readonly process: SimulatedProcess
}

export interface EventWork {
  readonly activity: NormalHandler
  readonly id: string
  readonly row: StoredEvent
  /** The activity's previous event of the same aggregate. */
  readonly previous: EventWork | undefined
  readonly answers: Answer[]
  /** The recorded pages, in order. */
  readonly pages: RecordedResult[]
  readonly lateResults: RecordedResult[]
  /** False while it is possible that the activity started after the event. */
  isDue: boolean
  /** True if a call has failed after the faults ended. */
  failsWhenHealed: boolean
}

/** Returns a string that is equal for an answer and the step that records it. */
export const contentOf = ({
  sends = [],
  cursor,
  gaveUp,
}: Pick<ActivityStep, 'sends' | 'cursor' | 'gaveUp'>): string => JSON.stringify({ sends, cursor, gaveUp })

/** Returns the wall-clock time after which no call may start, or infinity. */
export function deadlineOf({ activity: { activity }, row }: EventWork): number {
  const giveUpAfter = activity?.giveUpAfter
  return giveUpAfter === undefined ? Number.POSITIVE_INFINITY : row.timeMs + durationMs(giveUpAfter)
}

export const hasFinalResult = ({ pages }: EventWork): boolean =>
  pages.length > 0 && pages.at(-1)?.cursor === undefined
