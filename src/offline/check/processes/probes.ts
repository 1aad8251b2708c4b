// A probe is an input that a running instance may still receive, in the form in which each release would deliver it. The
// functions of a process manager are pure, so a probe can be tried on any state.
import type { EventEnvelope } from '../../../core/events/event.ts'
import { passesSinceRenamed } from '../../../core/events/event-filter.ts'
import type { StoredEvent } from '../../../core/events/record.ts'
import { currentVersion } from '../../../core/events/upcast.ts'
import { instanceOf } from '../../../readers/process/correlator.ts'
import type { AnyProcess } from '../../../readers/process/define-process.ts'
import { storedSend } from '../../../readers/process/instance-timers.ts'
import { normalizeReaction } from '../../../readers/process/process-aggregate.ts'
import { copyEnvelope, toEventEnvelope } from '../../../store/event-envelope.ts'
import { deliveredBy } from '../context.ts'
import type { Release } from '../release.ts'
import { kindOf, type RunningInstances, type Side } from './running-instances.ts'

/** A process manager, and the release that it belongs to. */
export interface Released {
  readonly release: Release
  readonly process: AnyProcess
}

type Call = (state: unknown) => unknown

export interface Probe {
  /** Such as "the event Paid". */
  readonly label: string
  /** `event` is from the history. `invented` has no data, because the history has no such input. */
  readonly source: 'event' | 'invented' | 'timer'
  /** The kind of an event, as `kindOf` names it. */
  readonly kind: string | null
  /** One call for each time that the input reaches the code. An upcast may drop or split an event. */
  readonly calls: Readonly<Record<Side, readonly Call[]>>
  /** True if the event passes the new filter, but only the old `correlate` returns an id for it. */
  readonly isUncorrelated?: boolean
}

/** What the code does with a probe. */
export type Effect =
  | { readonly type: 'threw'; readonly error: unknown }
  | {
      readonly type: 'acted'
      /** The actions as JSON, without the names of timers, which a release may change. */
      readonly actions: string
      readonly cancels: readonly string[]
      /** The names of the timers that it sets. */
      readonly sets: readonly string[]
      readonly ends: boolean
    }

/** `state` is JSON, because the code may mutate what it receives. */
export function effectOf(calls: readonly Call[], state: string): Effect {
  const actions: unknown[] = []
  const cancels: string[] = []
  const sets: string[] = []
  let ends = false
  try {
    let current: unknown = JSON.parse(state)
    for (const call of calls) {
      const { state: next = current, actions: own } = normalizeReaction(call(current))
      current = next
      actions.push(...own.sends.map(storedSend), ...own.timers.map(({ name: _, ...timer }) => timer))
      cancels.push(...own.cancelled)
      sets.push(...own.timers.flatMap(({ name }) => name ?? []))
      ends ||= own.ends
      if (ends) break
    }
    return {
      type: 'acted',
      actions: JSON.stringify([actions, cancels.length > 0, ends]),
      cancels,
      sets,
      ends,
    }
  } catch (error) {
    return { type: 'threw', error }
  }
}

export const isSameEffect = (a: Effect, b: Effect): boolean =>
  a.type === 'acted' && b.type === 'acted' && a.actions === b.actions

export const noEffect = effectOf([], 'null')

const rejectionProbesMax = 32

/** Returns the probes that apply to every instance. It calls `correlate`. */
export function commonProbes(
  sides: Readonly<Record<Side, Released>>,
  running: RunningInstances,
): readonly Probe[] {
  const sampled = running.samples().flatMap(row => eventProbe(sides, row))
  const known = new Set(sampled.map(({ kind }) => kind))
  const invented = declaredEvents(sides.next)
    .filter(event => !known.has(kindOf(event)))
    .map((event): Probe => {
      const callsOf = ({ release, process }: Released): readonly Call[] =>
        passesSinceRenamed(
          process.filter ?? {},
          { aggregateType: event.aggregate.type, type: event.type },
          release.renamed,
        )
          ? [state => process.react(state, copyEnvelope(event))]
          : []
      const calls = { old: callsOf(sides.old), next: callsOf(sides.next) }
      return { label: `the event ${event.type}`, source: 'invented', kind: kindOf(event), calls }
    })
  const codes = running.rejectionCodes.size > 0 ? [...running.rejectionCodes] : ['REJECTED']
  const rejections = codes.flatMap(code =>
    [...running.commands.values()].map((sent): Probe => {
      const callsOf = ({ process }: Released): readonly Call[] => [
        state => process.rejected?.(state, { ...structuredClone(sent), code, message: '' }),
      ]
      const calls = { old: callsOf(sides.old), next: callsOf(sides.next) }
      return { label: `a rejection of ${sent.command.type}`, source: 'invented', kind: null, calls }
    }),
  )
  const hasRejected = sides.old.process.rejected !== undefined || sides.next.process.rejected !== undefined
  return [
    ...sampled,
    ...invented.filter(({ calls }) => calls.old.length + calls.next.length > 0),
    ...(hasRejected ? rejections.slice(0, rejectionProbesMax) : []),
  ]
}

function eventProbe(sides: Readonly<Record<Side, Released>>, row: StoredEvent): Probe | readonly [] {
  const deliver = ({ release, process }: Released) => {
    const events = deliveredBy(release, process.filter ?? {}, row).map(toEventEnvelope)
    const correlated = events.filter(event => idOf(process, event) !== null)
    const calls = correlated.map(
      (event): Call =>
        state =>
          process.react(state, copyEnvelope(event)),
    )
    return { events, calls }
  }
  const [old, next] = [deliver(sides.old), deliver(sides.next)]
  const [event] = [...old.events, ...next.events]
  if (event === undefined) return []
  return {
    label: `the event ${event.type}`,
    source: 'event',
    kind: kindOf(event),
    calls: { old: old.calls, next: next.calls },
    isUncorrelated: old.calls.length > 0 && next.events.length > 0 && next.calls.length === 0,
  }
}

/** Returns the id of the event's instance, or null. */
export function idOf(process: AnyProcess, event: EventEnvelope): string | null {
  try {
    return instanceOf(process, event)
  } catch {
    // The replay reports an error of `correlate`.
    return null
  }
}

/** Returns an event without data for each type that an aggregate or the filter declares. */
function declaredEvents({ release, process }: Released): readonly EventEnvelope[] {
  return [...release.aggregates.values()].flatMap(({ name, definition }) =>
    (definition.events ?? process.filter?.eventTypes ?? []).map(type => ({
      id: `${name}/example/1`,
      aggregate: { type: name, id: 'example' },
      sequence: 1,
      position: { partition: 1, index: 1 },
      type,
      version: currentVersion(definition, type),
      data: {},
      metadata: {},
      commandId: 'example',
      time: new Date().toISOString(),
    })),
  )
}

/** Returns the probe of a waiting timer that calls `react` again with this event. Each release has its own name for it. */
export function timerProbe(
  sides: Readonly<Record<Side, Released>>,
  names: Readonly<Record<Side, string>>,
  events: Readonly<Record<Side, EventEnvelope>>,
): Probe {
  const callsOf = (side: Side): readonly Call[] => [
    state =>
      sides[side].process.react(state, copyEnvelope(events[side]), names[side], {
        scheduledFor: events[side].time,
      }),
  ]
  return {
    label: 'its timer',
    source: 'timer',
    kind: null,
    calls: { old: callsOf('old'), next: callsOf('next') },
  }
}
