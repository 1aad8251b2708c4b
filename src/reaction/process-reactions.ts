// A process is four reactions. `in` brings events to their instances, `timers` remembers what instances set, `out` sends
// what they decided, and `unlisted` has what found no room on the list of refused commands: it waits there and holds up nobody. Every command on the way has an id that follows from what caused it, and its outcome is kept: done
// again after a crash or by another leader, everything comes to the same.
import { isPromise } from '../core/check-definition.ts'
import type { EventEnvelope } from '../core/event.ts'
import { passesSinceRenamed } from '../core/event-filter.ts'
import { checkName } from '../core/names.ts'
import { eventIdOf, partIn, type StoredEvent } from '../core/record.ts'
import { removedEventType } from '../core/system-types.ts'
import { toEventEnvelope } from '../store/event-envelope.ts'
import { timerKey } from './checkpoint-aggregate.ts'
import type { AnyProcess } from './define-process.ts'
import { inputId } from './derived-id.ts'
import { processKeys } from './names.ts'
import type { Led } from './partition-reactions.ts'
import { instanceType, processOf, type Reacted, reactedType, unlistedType } from './process-aggregate.ts'
import {
  isFailure,
  isGivenUp,
  type ProcessContext,
  sendOne,
  sendTimeoutMs,
  stepsIn,
} from './process-sends.ts'
import { followWaiting, listUnclear, metadataOf, tryUnlisted, unlist, whyOf } from './process-waiting.ts'
import { canPark, mayReactTo, type PerformContext, type Reaction } from './reaction.ts'

/** Instances that are told something, or whose commands are under way, at the same time in one partition. */
const lanesMax = 32

export function processReactions(
  /** `process` has its first name; `name` is that of now, where it has another one. */
  init: Omit<ProcessContext, 'failures' | 'brokenSince' | 'isLast'> & { readonly name?: string },
  { checkpointer, timers }: Led,
): readonly Reaction[] {
  const { process, environment } = init
  const processContext = {
    ...{ ...init, failures: new Map<string, number>(), brokenSince: new Map<string, number>() },
  }
  const keys = processKeys(process.name)
  const isOfInstance = (row: StoredEvent): boolean => processOf(row.aggregateType) === process.name
  const isStep = (row: StoredEvent): boolean => isOfInstance(row) && row.type === reactedType
  // Instances may have steps from before this partition was ever looked at.
  const common = {
    startFrom: 'beginning',
    isRepeatable: true,
    lanesMax,
  } as const
  const laneOfInput = (row: StoredEvent): string | null | undefined => {
    if (!mayReactTo(row) || !passesSinceRenamed(process.filter ?? {}, row, environment.renamed)) return null
    try {
      return instanceOf(process, toEventEnvelope(row))
    } catch {
      // Found out again, and told, when it is performed.
      return undefined
    }
  }
  const laneOfStep = (row: StoredEvent): string | null => (isStep(row) ? row.aggregateId : null)

  return [
    {
      ...common,
      key: keys.in,
      names: { kind: 'process', name: init.name ?? process.name, stored: process.name },
      startFrom: process.startFrom ?? 'now',
      reads: { filter: process.filter ?? {}, backfill: process.backfill ?? [] },
      laneOf: laneOfInput,
      perform: (row, context) => tell(processContext, row, context),
      parkedBy: keys.in,
      // What `correlate` throws at belongs to no instance that could wait: its aggregate does.
      afterFailure: (attempts, row, isUrged) =>
        laneOfInput(row) === undefined && (isUrged || isGivenUp(process, attempts)) ? 'park' : 'again',
      onPark: (row, failure, context) => listUnclear(processContext, row, failure, context),
      async onReleased(row, attempts, { signal }) {
        await environment.send(unlist(process.name, eventIdOf(row), attempts), {
          timeoutMs: sendTimeoutMs,
          signal,
        })
      },
    },
    {
      ...common,
      key: keys.timers,
      lanesMax: 1,
      laneOf: row => (isStep(row) ? '' : null),
      perform(row) {
        const { input, timers: setNow = [], cancelled = [], over = [] } = JSON.parse(row.data) as Reacted
        const { aggregateId: instance, sequence: setBy, timeMs } = row
        const names = input.type === 'timer' ? [input.name, ...cancelled] : cancelled
        for (const name of names) {
          const key = timerKey({ process: process.name, instance, name })
          timers.gone(key)
          checkpointer.gone(key)
        }
        if (over.length > 0) {
          const text = `process/${process.name}: ${over.join(', ')} was over when ${instance} heard of it, and nothing is sent; late: '1h' would allow it`
          environment.log.info({ process: process.name, instance }, text)
        }
        for (const { name, delayMs, dated } of setNow) {
          const timer = { process: process.name, instance, name, setBy, dueMs: timeMs + delayMs, delayMs }
          const pending = dated === undefined ? timer : { ...timer, dated }
          timers.set(pending)
          checkpointer.set(pending)
        }
        return undefined
      },
    },
    {
      ...common,
      key: keys.out,
      laneOf: laneOfStep,
      async perform(row, context) {
        const step = JSON.parse(row.data) as Reacted
        const { sends = [] } = step
        for (const [ordinal, one] of sends.entries()) {
          await sendOne(processContext, { row, ordinal, one }, context)
        }
        await followWaiting(processContext, row, step, context)
      },
    },
    {
      ...common,
      key: keys.unlisted,
      follows: keys.out,
      lanesMax: 1,
      laneOf: row => (isOfInstance(row) && row.type === unlistedType ? '' : null),
      perform: (row, context) => tryUnlisted({ ...processContext, isLast: true }, row, context),
    },
  ]
}

/** Null for an event that is none of the process's. Throws what `correlate` throws, and for what is no id. */
export function instanceOf(process: AnyProcess, event: EventEnvelope): string | null {
  const instance: unknown = process.correlate(event)
  if (instance === null || instance === undefined) return null
  if (isPromise(instance)) throw new Error(`correlate returned a promise; allowed: an id, at once`)
  checkName(`process ${process.name}: what correlate returned`, instance)
  return instance
}

async function tell(
  context: ProcessContext,
  row: StoredEvent,
  { signal, restore, attempt, isUrged, isLate }: PerformContext,
): Promise<void> {
  const { process, environment, onPassedOver } = context
  const event = toEventEnvelope(row)
  const instance = instanceOf(process, event)
  if (instance === null) return
  const envelope = {
    aggregate: { type: instanceType(process.name), id: instance },
    command: { type: 'React', data: { event, ...partIn(row), ...(isLate === true ? { isLate } : {}) } },
    commandId: inputId(process.name, event.id, restore),
    metadata: metadataOf(event),
  }
  const options = { timeoutMs: sendTimeoutMs, signal }
  const told = await environment.send(envelope, options).catch((error: unknown) => {
    const isOver = isUrged === true || isGivenUp(process, attempt)
    if (!isFailure(error) || !isOver || !canPark(environment)) throw error
    const { id, type, aggregate, sequence } = event
    const data = { event: { id, type, aggregate, sequence }, ...partIn(row), why: whyOf(context, error, row) }
    return environment.send({ ...envelope, command: { type: 'PutAside', data } }, options)
  })
  // Whatever an instance is told is an event, unless it has ended.
  if (stepsIn(told).length === 0 && row.type !== removedEventType) onPassedOver(instance, event)
}
