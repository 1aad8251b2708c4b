// Detects bugs in aggregate code that do not make a replay fail: an `apply` that returns nothing or mutates its input
// state.

import { applyStored } from '../../aggregates/aggregate-code.ts'
import type { AnyAggregate } from '../../core/aggregate.ts'
import { applyEvent } from '../../core/decide.ts'
import { deepFreeze } from '../../core/deep-freeze.ts'
import { copyState } from '../../core/own-state.ts'
import type { StoredEvent } from '../../core/record.ts'
import { type DoctorCheck, notOk, ok } from './doctor-check.ts'

/** The number of events per type that are also applied to a frozen copy of the state. */
const frozenTrialsMax = 20

export interface CodeWatch {
  /** An instrumented `applyStored`. */
  readonly apply: typeof applyStored
  checks(): DoctorCheck[]
}

interface ApplyStats {
  tried: number
  isInPlace: boolean
  /** The events for which `apply` returned undefined. */
  readonly lost: { count: number; first: StoredEvent | null }
}

export function createCodeWatch(): CodeWatch {
  const seen = new Map<string, ApplyStats>()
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
      return next
    },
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
    applyEvent(definition, frozen, {
      type: event.type,
      version: event.version,
      data: JSON.parse(event.data) as unknown,
    })
    return true
  } catch {
    return false
  }
}
