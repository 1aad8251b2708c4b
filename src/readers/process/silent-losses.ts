// Notices two losses that cause no error: a state that the code changes without returning it, and an event that would
// start an instance, had that instance not ended. Released programs may rely on both, so they are only reported. The
// records are in memory, on the node that saw the loss.
import { types } from 'node:util'
import { messageOf } from '../../core/errors.ts'
import type { EventEnvelope } from '../../core/events/event.ts'
import { parseEventId } from '../../core/events/record.ts'
import { MutationWatch } from '../../core/state/mutation-watch.ts'
import type { ReactionEnvironment } from '../reactions/reaction.ts'
import type { AnyProcess, ProcessReaction } from './define-process.ts'
import { decidingStep } from './derived-id.ts'
import { type InstanceObserver, instanceType, type Reacted } from './process-aggregate.ts'

/** The part of a process manager's status that warns about silent losses on this node. Empty fields are omitted. */
export interface LossWarnings {
  /** The first instance whose state was changed but not returned, and the call, such as `react to Paid`. */
  readonly unreturnedState?: { readonly instance: string; readonly call: string }
  /** The last ended instance that ignored an event of a type that starts instances. Reported for a day. */
  readonly ignoredStart?: { readonly instance: string; readonly eventType: string; readonly eventId: string }
}

export interface SilentLosses extends InstanceObserver {
  codeChanged(): void
  warnings(): LossWarnings
}

const reportedForMs = 86_400_000
/** For each type of ignored event, the first step of one instance is read in this time. */
const readIntervalMs = 10_000
const readTimeoutMs = 10_000
/** Event types may be built from data. */
const kindsMax = 1000

/** Returns the texts of the notes in `status` and of the warnings in the log. */
export function describeLosses(process: string, { unreturnedState, ignoredStart }: LossWarnings) {
  const texts: { readonly loss: keyof LossWarnings; readonly what: string; readonly todo: string }[] = []
  if (unreturnedState !== undefined)
    texts.push({
      loss: 'unreturnedState',
      what: `process ${process} changed the state of instance ${unreturnedState.instance} in ${unreturnedState.call} without returning it, so the change is lost`,
      todo: 'return { state, do: [actions] }, or work on a copy if the change should not be stored',
    })
  if (ignoredStart !== undefined)
    texts.push({
      loss: 'ignoredStart',
      what: `instance ${ignoredStart.instance} of process ${process} has ended, and ignored ${ignoredStart.eventType} (${ignoredStart.eventId}), although that type starts instances`,
      todo: `let correlate return a new id for each run, or set restartOn. If this is intended, add harmlessAfterEnd: { events: ['${ignoredStart.eventType}'] }`,
    })
  return texts
}

/** `process` carries the original name, and follows reloads. `closed` ends the reads. */
export function createSilentLosses(
  process: AnyProcess,
  environment: Pick<ReactionEnvironment, 'clock' | 'log' | 'readEvent'>,
  closed: AbortSignal,
): SilentLosses {
  const { clock, log } = environment
  let mutations = new MutationWatch()
  let found: LossWarnings = {}
  let ignoredAtMs = 0
  /** The kinds of events that have started an instance. */
  const starting = new Set<string>()
  /** When a first step was last read, by the kind of the ignored event. */
  const readAtMs = new Map<string, number>()

  function warnings(): LossWarnings {
    const { ignoredStart, ...rest } = found
    return ignoredStart !== undefined && clock.wallTime() - ignoredAtMs < reportedForMs ? found : rest
  }

  function report(instance: string, warning: LossWarnings): void {
    for (const { loss, what, todo } of describeLosses(process.name, warning))
      if (warnings()[loss] === undefined)
        log.warn({ process: process.name, instance, loss }, `${what}; ${todo}`)
    found = { ...found, ...warning }
  }

  function reportIfStarting(instance: string, event: EventEnvelope): void {
    if (!starting.has(kindOf(event))) return
    report(instance, { ignoredStart: { instance, eventType: event.type, eventId: event.id } })
    ignoredAtMs = clock.wallTime()
  }

  function noteStarting(kind: string): void {
    if (starting.size < kindsMax) starting.add(kind)
  }

  /** Another node, or this one before its restart, may have seen every start. */
  async function readStart(instance: string, event: EventEnvelope): Promise<void> {
    const first = { aggregate: { type: instanceType(process.name), id: instance }, sequence: 1 }
    const [row] = await environment.readEvent(first, { timeoutMs: readTimeoutMs, signal: closed })
    const { input } = JSON.parse(row?.data ?? '{}') as Partial<Reacted>
    if (input?.type !== 'event') return
    noteStarting(`${parseEventId(input.id)?.aggregate.type}/${input.event}`)
    reportIfStarting(instance, event)
  }

  return {
    warnings,
    codeChanged() {
      mutations = new MutationWatch()
      found = {}
      starting.clear()
      readAtMs.clear()
    },
    run(instance, state, call, code) {
      // A large state is lent through a proxy, and comparing it would make the node copy it for every later input.
      if (found.unreturnedState !== undefined || types.isProxy(state)) return code()
      mutations.found = undefined
      const reaction = mutations.run(state, call, code) as ProcessReaction<unknown>
      if (
        mutations.found !== undefined &&
        (reaction as { readonly state?: unknown } | null)?.state === undefined
      )
        report(instance, { unreturnedState: { instance, call } })
      return reaction
    },
    started: event => noteStarting(kindOf(event)),
    ignored(instance, event) {
      if (process.harmlessAfterEnd?.events?.includes(event.type) === true) return
      // Most ignored events result from the last commands of the instance.
      if (decidingStep(event.commandId, process.name, instance) !== undefined) return
      const kind = kindOf(event)
      if (starting.has(kind)) return reportIfStarting(instance, event)
      if (clock.now() - (readAtMs.get(kind) ?? Number.NEGATIVE_INFINITY) < readIntervalMs) return
      if (readAtMs.size >= kindsMax) readAtMs.clear()
      readAtMs.set(kind, clock.now())
      readStart(instance, event).catch((error: unknown) => {
        const text = `process/${process.name}: the first step of ${instance} cannot be read: ${messageOf(error)}`
        log.debug({ process: process.name, instance }, text)
      })
    },
  }
}

const kindOf = ({ aggregate, type }: EventEnvelope): string => `${aggregate.type}/${type}`
