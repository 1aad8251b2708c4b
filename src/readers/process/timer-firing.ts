// Delivers due timers to their instances, a limited number at a time, and retries until each delivery succeeds.
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import type { AggregateKey, Metadata } from '../../core/aggregate/command.ts'
import { scheduledForName } from '../../core/aggregate/system-types.ts'
import { isGlynError, messageOf } from '../../core/errors.ts'
import type { EventEnvelope } from '../../core/events/event.ts'
import { type EventLocator, partIn, type StoredEvent } from '../../core/events/record.ts'
import { toEventEnvelope } from '../../store/event-envelope.ts'
import { throttledLog } from '../../time/throttled-log.ts'
import { pause } from '../../time/waiting.ts'
import type { WorkMeter } from '../../time/work-meter.ts'
import { retryDelayMs } from '../blame.ts'
import { type PendingTimer, timerKey } from '../reactions/checkpoint/checkpoint-aggregate.ts'
import type { ReactionEnvironment } from '../reactions/reaction.ts'
import { dueId } from './derived-id.ts'
import { scheduledDate } from './instance-timers.ts'
import { instanceType, processOf, type Reacted } from './process-aggregate.ts'
import type { TimerIdentity } from './timer-names.ts'
import { waitsForVersion } from './version-errors.ts'

/** The number of timers that fire concurrently. */
const firingMax = 32
/**
 * Timers that their instance refuses, because its code or its migration fails, its queue is full or its process is held,
 * are retried without counting towards `firingMax`. A process with this many of them fires no further ones, and other
 * processes continue.
 */
const refusedMax = 10_000
/** How often a timer whose delivery has failed checks whether the pause of its process is over. */
const pausePollMs = 1000

export interface TimerFailure {
  readonly process: string
  readonly error: string
  readonly attempts: number
  /** The wall-clock time of the next attempt. */
  readonly retryMs: number
}

export interface TimerFiring {
  /** Called before the queues are checked. It clears the backlog flag. */
  beginRound(): void
  /** Returns whether a slot is free. If none is, there is a backlog, and `onRoom` is called later. */
  requestSlot(): boolean
  /** Whether so many timers of the process are refused that its other timers must wait. */
  isSaturated(process: string): boolean
  /** Takes a slot until the timer is delivered or the timers are stopped. Never rejects. */
  fire(timer: PendingTimer): Promise<void>
  isBusy(): boolean
}

export interface TimersContext {
  readonly environment: ReactionEnvironment
  readonly partition: number
  readonly signal: AbortSignal
  readonly commitIndex: () => number
  readonly meterOf: (process: string) => WorkMeter
  /** Timers wait while their process is paused in this partition. */
  readonly isPaused: (process: string) => boolean
}

interface TimerFiringInit extends TimersContext {
  /** A timer is entered here, by its key, while its delivery keeps failing. */
  readonly failing: Map<string, TimerFailure>
  readonly isStopped: () => boolean
  readonly onRoom: () => void
}

export function createTimerFiring(init: TimerFiringInit): TimerFiring {
  const { environment, partition, signal, failing, isStopped } = init
  const { clock, log } = environment
  let running = 0
  /** The number of refused timers that wait for their next attempt, by process. */
  const refused = new Map<string, number>()
  let hasBacklog = false

  function countRefused(process: string, change: 1 | -1): void {
    const count = (refused.get(process) ?? 0) + change
    if (count === 0) refused.delete(process)
    else refused.set(process, count)
  }

  async function readStep(aggregate: AggregateKey, { name, setBy }: TimerIdentity): Promise<TimerInput> {
    const range = { partition, throughIndex: init.commitIndex(), limit: 1 }
    const read = (fromSequence: number) =>
      environment.store.readAggregate(aggregate, { ...range, fromSequence })
    const [row] = await read(setBy)
    if (row === undefined) return { metadata: {}, asked: {} }
    return await timerInputOf(environment, row, { name, signal, read })
  }

  async function fire(timer: PendingTimer): Promise<void> {
    // A renamed timer fires under the name that it was set with; see `timer-names.ts`.
    const { process, instance, setAs: name = timer.name, setBy } = timer
    running += 1
    const key = timerKey(timer)
    const aggregate = { type: instanceType(process), id: instance }
    for (let attempt = 1; !isStopped(); attempt += 1) {
      try {
        const { metadata, asked } = await readStep(aggregate, { name, setBy })
        const envelope = {
          aggregate,
          command: { type: 'Fire', data: { name, setBy, ...asked } },
          commandId: dueId(process, instance, { setBy, name }),
          metadata,
        }
        await init.meterOf(process).time(0, () => environment.execute(partition, envelope))
        break
      } catch (error) {
        if (isStopped()) break
        const text = `process/${process}: timer ${timer.name} of ${instance} could not be fired: ${String(error)}; retrying`
        const retryMs = clock.wallTime() + retryDelayMs(attempt)
        if (attempt > 3) failing.set(key, { process, error: messageOf(error), attempts: attempt, retryMs })
        if (attempt > 3)
          throttledLog(log, clock, `process/${process}: ${String(error)}`).warn(
            { process, partition, attempt },
            text,
          )
        const isRefused = isGlynError(error) && (!error.retryable || waitsForVersion(error))
        if (isRefused) {
          countRefused(process, 1)
          releaseSlot()
        }
        await pause(clock, retryDelayMs(attempt), signal)
        if (isRefused) {
          countRefused(process, -1)
          running += 1
        }
        if (init.isPaused(process)) await waitForResume(process)
      }
    }
    releaseSlot()
    failing.delete(key)
  }

  /** The slot is free meanwhile, so that the timers of other processes fire. */
  async function waitForResume(process: string): Promise<void> {
    releaseSlot()
    while (init.isPaused(process) && !isStopped()) await pause(clock, pausePollMs, signal)
    running += 1
  }

  function releaseSlot(): void {
    running -= 1
    // The queues are checked once half of the slots are free, not after every timer.
    if (hasBacklog && running <= firingMax / 2) init.onRoom()
  }

  return {
    fire,
    beginRound() {
      hasBacklog = false
    },
    requestSlot() {
      hasBacklog ||= running >= firingMax
      return running < firingMax
    },
    isSaturated: process => (refused.get(process) ?? 0) >= refusedMax,
    isBusy: () => running + refused.size > 0,
  }
}

const readTimeoutMs = 10_000

interface TimerEvent {
  readonly event?: EventEnvelope
  readonly part?: number
}

/** What the command that fires a timer carries, apart from the timer's identity. */
interface TimerInput {
  /** The firing's commands inherit it: the causation of the event that set the timer, and the scheduled date. */
  readonly metadata: Metadata
  readonly asked: TimerEvent & { readonly scheduledFor?: string }
}

type TimerSource = Pick<ReactionEnvironment, 'readEvent' | 'log'>
type SettingStep = Pick<StoredEvent, 'data' | 'metadata' | 'timeMs' | 'aggregateType' | 'aggregateId'>
type ReadStep = (sequence: number) => Promise<readonly SettingStep[]> | readonly SettingStep[]

/** Returns the input for a timer that this step set. `read` returns another step of its instance. */
export async function timerInputOf(
  source: TimerSource,
  step: SettingStep,
  { name, signal, read }: { readonly name: string; readonly signal: AbortSignal; readonly read: ReadStep },
): Promise<TimerInput> {
  const timer = (JSON.parse(step.data) as Reacted).timers?.find(one => one.name === name)
  const [origin = step] = timer?.moved === undefined ? [] : await read(timer.moved.origin)
  const metadata = JSON.parse(origin.metadata) as Metadata
  if (timer === undefined) return { metadata, asked: {} }
  const scheduledFor = scheduledDate(timer, step.timeMs)
  const event = timer.again && (await readTimerEvent(source, step, timer.again, { name, signal }))
  return { metadata: { ...metadata, [scheduledForName]: scheduledFor }, asked: { ...event, scheduledFor } }
}

/** Returns the event with which a timer calls `react` again. */
async function readTimerEvent(
  { readEvent, log }: TimerSource,
  step: SettingStep,
  reference: EventLocator,
  { name, signal }: { readonly name: string; readonly signal: AbortSignal },
): Promise<TimerEvent> {
  const [row] = await readEvent(reference, { timeoutMs: readTimeoutMs, signal })
  if (row !== undefined) return { event: toEventEnvelope(row), ...partIn(row) }
  const [process, instance] = [processOf(step.aggregateType), step.aggregateId]
  const event = `${aggregateName(reference.aggregate)}/${reference.sequence}`
  const text = `process/${process}: timer ${name} of ${instance} is skipped: its event ${event} was removed, or dropped by upcast`
  log.warn({ process, instance }, text)
  return {}
}
