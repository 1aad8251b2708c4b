// Detects bugs in aggregate code that do not make a replay fail: an `apply` that returns nothing, mutates its input
// state, or returns a state that turns snapshots off.

import { applyStored } from '../../aggregates/aggregate-code.ts'
import { stateText } from '../../aggregates/aggregate-snapshot.ts'
import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import { applyEvent } from '../../core/aggregate/decide.ts'
import { eventIdOf, type StoredEvent } from '../../core/events/record.ts'
import { toApplied } from '../../core/events/upcast.ts'
import { explainState, type NonJsonValue } from '../../core/json/non-json-values.ts'
import { deepFreeze } from '../../core/state/deep-freeze.ts'
import { copyState } from '../../core/state/own-state.ts'
import { type DoctorCheck, notOk, ok } from './doctor-check.ts'

/** The number of events per type that are also applied to a frozen copy of the state. */
const frozenTrialsMax = 20

export interface CodeWatch {
  /** An instrumented `applyStored`. */
  readonly apply: typeof applyStored
  checks(): DoctorCheck[]
  /** One warning for each type with a state that cannot be stored in a snapshot. */
  snapshotChecks(): DoctorCheck[]
}

interface ApplyStats {
  tried: number
  isInPlace: boolean
  /** The events for which `apply` returned undefined. */
  readonly lost: { count: number; first: StoredEvent | null }
}

/** `showPath` formats the path of a field in a state. */
export function createCodeWatch(showPath?: (value: NonJsonValue) => string): CodeWatch {
  const seen = new Map<string, ApplyStats>()
  const withoutSnapshots = new Map<string, DoctorCheck>()

  function trySnapshot(
    { type, snapshotEvery }: AnyAggregate,
    state: unknown,
    event: StoredEvent,
    isEarly: boolean,
  ) {
    if (snapshotEvery === undefined || withoutSnapshots.has(type)) return
    // Trying only the 1st, 2nd, 4th and so on of the snapshots keeps the cost linear for a growing state.
    const isDue =
      event.sequence >= snapshotEvery && Number.isInteger(Math.log2(event.sequence / snapshotEvery))
    if (!(isEarly || isDue) || stateText(state) !== undefined) return
    const { because, todo } = explainState(state, showPath)
    const text = `${type}: a state that is not JSON turns snapshots off: ${because} after ${eventIdOf(event)}`
    withoutSnapshots.set(type, notOk('snapshots', text, { state: 'warning', remedy: todo }))
  }

  return {
    apply: (definition, state, event) => {
      const kind = `${definition.type}: apply(${event.type} v${event.version})`
      let stats = seen.get(kind)
      if (stats === undefined) {
        stats = { tried: 0, isInPlace: false, lost: { count: 0, first: null } }
        seen.set(kind, stats)
      }
      const before =
        stats.tried < frozenTrialsMax && !stats.isInPlace ? deepFreeze(copyState(state, true)) : undefined
      const next = applyStored(definition, state, event)
      if (before !== undefined) {
        stats.tried += 1
        stats.isInPlace = !canApply(definition, before, event)
      }
      if (next === undefined && definition.emptyState !== undefined) {
        stats.lost.count += 1
        stats.lost.first ??= event
      }
      trySnapshot(definition, next, event, before !== undefined)
      return next
    },
    snapshotChecks: () => [...withoutSnapshots.values()],
    checks: () => {
      const all = [...seen]
      const inPlace = all.filter(([, { isInPlace }]) => isInPlace).map(([kind]) => kind)
      const lost = all.filter(([, one]) => one.lost.count > 0)
      return [
        ...(inPlace.length + lost.length > 0
          ? []
          : [ok('code', 'apply returns a state for every event, and does not mutate its input')]),
        ...lost.map(
          ([
            kind,
            {
              lost: { count, first },
            },
          ]) =>
            notOk(
              'code',
              `${kind} returned undefined for ${count} events, first at ${first?.aggregateType}/${first?.aggregateId}, event ${first?.sequence}`,
              {
                remedy:
                  'return the next state for every event, or `state` if nothing changes. Until then, commands that produce such an event fail',
              },
            ),
        ),
        ...(inPlace.length === 0
          ? []
          : [
              notOk('code', `${inPlace.join(', ')} mutates its input state`, {
                state: 'warning',
                remedy:
                  'return a new state, such as `{ ...state, items: [...state.items, item] }`. Until then, the replay of a large state can change a constant that other aggregates use too',
              }),
            ]),
      ]
    },
  }
}

function canApply(definition: AnyAggregate, frozen: unknown, event: StoredEvent): boolean {
  try {
    applyEvent(definition, frozen, toApplied(event), event)
    return true
  } catch {
    return false
  }
}
