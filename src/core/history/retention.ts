// Retention removes all events of an ended aggregate, and the events before one that carries the state forward.

import { isOwnEvent, type Removed, removedEventType } from '../aggregate/system-types.ts'
import type { RecordedEvent } from '../events/record.ts'
import { isTemporal } from '../state/is-temporal.ts'
import { isPlain } from '../state/own-state.ts'
import { type Duration, durationMs } from '../text/delay.ts'

/** A retention rule: the events that make history removable, and how long that history is still kept. */
export interface Retention<Type extends string = string> {
  readonly events: readonly Type[]
  /**
   * A duration such as `90d` or `12h`. It starts when the cluster sees such an event and counts only time in which the
   * cluster runs.
   */
  readonly keepFor: Duration
}

export const keepForAllowed = 'a duration such as "90d" or "12w"'

/** Validates the `ends` and `carry` fields of an aggregate definition. */
export function checkRetentions(
  definition: { readonly events?: unknown; readonly ends?: unknown; readonly carry?: unknown },
  refuse: (field: string, found: unknown, allowed: string) => never,
): void {
  const known = Array.isArray(definition.events) ? (definition.events as readonly unknown[]) : undefined
  const taken = new Set<unknown>()
  for (const field of ['ends', 'carry'] as const) {
    const rule = definition[field]
    if (rule === undefined) continue
    if (typeof rule !== 'object' || rule === null || Array.isArray(rule))
      refuse(field, rule, `{ events: ['Closed'], keepFor: '90d' }`)
    const { events, keepFor, ...others } = rule as Record<string, unknown>
    for (const other of Object.keys(others)) refuse(`${field}, a key`, other, 'events, keepFor')
    if (!Array.isArray(events) || events.length === 0)
      refuse(`${field}.events`, events, 'a list of at least one event type')
    for (const type of events as readonly unknown[]) {
      if (typeof type !== 'string' || isOwnEvent(type) || known?.includes(type) === false)
        refuse(`${field}.events, one`, type, known?.join(', ') ?? 'an event type of this aggregate')
      if (taken.has(type)) refuse(`${field}.events, one`, type, 'each type once, in ends or in carry')
      taken.add(type)
    }
    if (Number.isNaN(durationMs(keepFor))) refuse(`${field}.keepFor`, keepFor, keepForAllowed)
  }
}

/** Returns the first of a command's events that carries the state forward. */
export const carriedIn = (
  { carry }: { readonly carry?: Retention },
  events: readonly RecordedEvent[],
): RecordedEvent | undefined => carry && events.find(({ type }) => carry.events.includes(type))

/** Returns the tombstone that invalidates an aggregate's earlier events. */
export const removedEvent = (removed: Removed): RecordedEvent => ({
  type: removedEventType,
  version: 1,
  data: JSON.stringify(removed),
})

/** Returns the path and both values of the first difference between two states, or null if they are equal. */
export function differenceOf(
  one: unknown,
  other: unknown,
  path = 'state',
): { readonly path: string; readonly one: unknown; readonly other: unknown } | null {
  if (one === other || Object.is(one, other)) return null
  const [parts, otherParts] = [partsOf(one), partsOf(other)]
  if (parts === null || otherParts === null || Array.isArray(one) !== Array.isArray(other))
    return { path, one, other }
  for (const key of new Set([...parts.keys(), ...otherParts.keys()])) {
    const found = differenceOf(parts.get(key), otherParts.get(key), `${path}.${String(key)}`)
    if (found !== null) return found
  }
  return null
}

function partsOf(value: unknown): ReadonlyMap<unknown, unknown> | null {
  if (typeof value !== 'object' || value === null) return null
  if (isPlain(value)) return new Map(Object.entries(value))
  if (value instanceof Map) return value
  if (value instanceof Set) return new Map([...value].entries())
  // A Date exposes its value only through `valueOf`.
  const own: unknown = isTemporal(value) ? String(value) : value.valueOf()
  return new Map(own === value ? Object.entries(value) : [['value', own]])
}
