// Wraps an activity for one OS process. The wrapper checks that each call may start, notes what it returns, and injects
// errors.
import type { EventEnvelope } from '../../../core/events/event.ts'
import { toResult } from '../../../readers/activity/activity-result.ts'
import type {
  ActivityContext,
  ActivityResult,
  AnyActivity,
} from '../../../readers/activity/define-activity.ts'
import type { TraceSubject } from '../trace.ts'
import type { SimulatedProcess } from '../world/simulated-process.ts'
import type { ActivityCounts } from './activity-counts.ts'
import { contentOf, deadlineOf, type EventWork } from './event-work.ts'

export interface CallWatchInit {
  readonly peerId: string
  readonly process: SimulatedProcess
  /** The number of steps that were committed when the process started. */
  readonly stepsAtStart: number
  readonly counts: ActivityCounts
  readonly workOf: (eventId: string) => EventWork | undefined
  /** Returns the idempotency key of the event's first page. */
  readonly keyOf: (work: EventWork) => string
  /** Describes what has to happen before this page is called or recorded, or returns null. */
  readonly findPrecondition: (work: EventWork, page: number) => string | null
  readonly isHealed: () => boolean
  readonly mayThrow: () => boolean
  readonly record: (text: string, about: TraceSubject) => void
  readonly violated: (text: string, about: TraceSubject) => void
}

export function watchCalls(activity: AnyActivity, init: CallWatchInit): AnyActivity {
  const { process, counts, mayThrow } = init
  const { clock } = process
  /** The signals of the calls in flight. */
  const running = new Set<AbortSignal>()

  const lineOf = (event: EventEnvelope, text: string): [string, TraceSubject] => [
    `activity ${activity.name} on ${init.peerId}, event ${event.id}: ${text}`,
    { partition: event.position.partition },
  ]

  function workOf(event: EventEnvelope): EventWork {
    const work = init.workOf(event.id)
    if (work !== undefined) return work
    init.violated(...lineOf(event, 'the event is not committed, or does not pass the filter'))
    throw new Error('the simulator does not know the event')
  }

  /** Describes why the call must not start, or returns null. */
  function findWrongCall(work: EventWork, page: number, context: ActivityContext): string | null {
    const overdueMs = clock.wallTime() - deadlineOf(work)
    if (overdueMs > 0) return `it was called ${overdueMs} ms after giveUpAfter`
    const key = `${init.keyOf(work)}${page === 1 ? '' : `:page-${page}`}`
    if (context.idempotencyKey !== key) return `it got the key ${context.idempotencyKey} instead of ${key}`
    const precondition = init.findPrecondition(work, page)
    if (precondition !== null) return `it was called although ${precondition}`
    if (context.cursor !== work.pages[page - 2]?.cursor)
      return `page ${page} got the cursor ${context.cursor}, which is not the recorded one`
    // An older process may have looked for the result before it was committed.
    if ((work.pages[page - 1]?.ordinal ?? Number.POSITIVE_INFINITY) < init.stepsAtStart)
      return 'it was called although its result was recorded before the node started'
    const inFlight = [...running].filter(({ aborted }) => !aborted).length
    return inFlight < (work.activity.concurrency ?? 0) ? null : `${inFlight} calls were already in flight`
  }

  async function call(event: EventEnvelope, context: ActivityContext): Promise<ActivityResult> {
    if (mayThrow()) throw new Error('the simulator lets the activity throw before its call')
    try {
      const returned = await activity.handle(event, context)
      if (mayThrow()) throw new Error('the simulator lets the activity throw after its call')
      return returned
    } finally {
      // The answer reaches a paused process later, and a dead one never.
      await new Promise<void>(resolve => process.deliver(resolve))
    }
  }

  const watched: AnyActivity = {
    ...activity,
    async handle(event, context) {
      const { signal, idempotencyKey } = context
      const work = workOf(event)
      const page = Number(/:page-(\d+)$/.exec(idempotencyKey)?.[1] ?? 1)
      const wrong = findWrongCall(work, page, context)
      if (wrong !== null) init.violated(...lineOf(event, wrong))
      init.record(...lineOf(event, `page ${page} is called`))
      work.isDue = true
      counts.calls += 1
      const onFailure = (): void => {
        work.failsWhenHealed = init.isHealed()
      }
      running.add(signal)
      signal.addEventListener('abort', onFailure)
      try {
        const returned = await call(event, context)
        if (signal.aborted) return returned
        if (work.answers.some(answer => answer.page === page)) counts.competing += 1
        work.answers.push({ content: contentOf(toResult(returned, 'handle')), page, process })
        work.failsWhenHealed = false
        return returned
      } catch (error) {
        onFailure()
        throw error
      } finally {
        signal.removeEventListener('abort', onFailure)
        running.delete(signal)
      }
    },
    onGiveUp(event, reason) {
      const work = workOf(event)
      const earlyMs = deadlineOf(work) + work.activity.timeoutMs - clock.wallTime()
      if (reason.code === 'expired' && earlyMs > 0)
        init.violated(
          ...lineOf(event, `it gave up ${earlyMs} ms before giveUpAfter and timeoutMs had passed`),
        )
      if (mayThrow()) throw new Error('the simulator lets onGiveUp throw')
      init.record(...lineOf(event, `it gives up (${reason.code})`))
      const returned = activity.onGiveUp?.(event, reason)
      const content = contentOf({ ...toResult(returned, 'onGiveUp'), gaveUp: reason.code })
      work.answers.push({ content, page: undefined, process })
      return returned
    },
  }
  const { onGiveUp: _, ...withoutGivingUp } = watched
  return activity.onGiveUp === undefined ? withoutGivingUp : watched
}
