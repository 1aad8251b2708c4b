// Upcasts stored events step by step to their current version, following renames and splits.

import type { AnyAggregate } from '../aggregate/aggregate.ts'
import { isOwnEvent } from '../aggregate/system-types.ts'
import { isPromise } from '../code/check-definition.ts'
import { fullMessage, GlynError } from '../errors.ts'
import { errorLocationOf } from '../failures/located-message.ts'
import { toJson } from '../json/json.ts'
import { leastJsonBytes } from '../json/json-size.ts'
import { limits } from '../limits.ts'
import { showValue } from '../text/format.ts'
import type { DomainEvent, ErasedMark } from './event.ts'
import type { RenamedTypes } from './event-filter.ts'
import type { RecordedEvent } from './record.ts'
import {
  type EventRename,
  type EventSplit,
  inEnglish,
  isRename,
  isSplit,
  type Upcast,
  type UpcastChain,
} from './upcast-chains.ts'

/** The reason why a stored event is incompatible with the loaded aggregate definition. */
export type Misfit = 'unknown-type' | 'unknown-version' | 'upcast-failed' | 'invalid-data' | 'apply-failed'

/** The version that new events of this type are written with: one more than the chain has steps. */
export const currentVersion = (aggregate: AnyAggregate, eventType: string): number =>
  stepsOf(aggregate, eventType).length + 1

export const hasUpcasters = ({ upcast = {} }: AnyAggregate): boolean =>
  Object.keys(upcast as object).length > 0

/** Whether judging the data of its events takes the aggregate's code, rather than only the list of their types. */
export const readsEventData = (aggregate: AnyAggregate): boolean =>
  aggregate.eventSchemas !== undefined || hasUpcasters(aggregate)

/** Returns the current names of an event type: the new one after a rename, and any number after a split. */
export function currentTypes(aggregate: AnyAggregate, eventType: string): readonly string[] {
  const replacement = replacementOf(aggregate, eventType)
  if (replacement === undefined) return [eventType]
  const names = isSplit(replacement) ? replacement.into : [replacement.to]
  return [...new Set(names.flatMap(name => currentTypes(aggregate, name)))]
}

/** Collects the renamed and split event types of each aggregate that has any. */
export const renamedTypes = (aggregates: Iterable<AnyAggregate>): RenamedTypes =>
  new Map(
    [...aggregates].flatMap(aggregate => {
      const names = Object.keys((aggregate.upcast ?? {}) as object)
      const former = names.filter(name => replacementOf(aggregate, name) !== undefined)
      const changed = former.map(name => [name, currentTypes(aggregate, name)] as const)
      return changed.length === 0 ? [] : [[aggregate.type, new Map(changed)] as const]
    }),
  )

/** Returns false if the event has an old version, or if its type was renamed or split. */
export const isCurrent = (
  aggregate: AnyAggregate,
  { type, version }: { readonly type: string; readonly version: number },
): boolean => version >= currentVersion(aggregate, type) && replacementOf(aggregate, type) === undefined

/** Returns whether the type or the version is unknown to the aggregate, or null if it can read the event. */
export function misfitOf(
  aggregate: AnyAggregate,
  { type, version }: { readonly type: string; readonly version: number },
): Extract<Misfit, 'unknown-type' | 'unknown-version'> | null {
  if (isOwnEvent(type)) return null
  const { events } = aggregate
  if (events?.includes(type) === false && !currentTypes(aggregate, type).every(name => events.includes(name)))
    return 'unknown-type'
  return version > currentVersion(aggregate, type) && !isRetired(aggregate, type) ? 'unknown-version' : null
}

/** Whether the type was retired with `into: []`, so that no code receives its events. */
const isRetired = (aggregate: AnyAggregate, type: string): boolean =>
  currentTypes(aggregate, type).length === 0

/** Returns a stored event in the form that upcasting and `apply` take. */
export function toApplied(event: RecordedEvent & ErasedMark): Required<DomainEvent> & ErasedMark {
  const { type, version, isErased } = event
  const data = JSON.parse(event.data) as unknown
  return isErased ? { type, version, data, isErased } : { type, version, data }
}

/**
 * Returns the event in its newest version and under its current type name. For a split type, returns all parts in
 * order. Throws AGGREGATE_FAILED with `details: { misfit }`.
 */
export function upcastEvent(
  aggregate: AnyAggregate,
  event: Required<DomainEvent> & ErasedMark,
): readonly Required<DomainEvent>[] {
  const steps = stepsOf(aggregate, event.type)
  const misfit = misfitOf(aggregate, event)
  if (misfit !== null) throw misfitError(aggregate, event, misfit)
  const replacement = replacementOf(aggregate, event.type)
  if (event.version > steps.length && replacement === undefined) return [event]
  let { data, version } = event
  const mark = event.isErased && { isErased: event.isErased }
  for (const step of steps.slice(version - 1)) {
    const call = `${aggregate.type}: upcast of ${event.type} v${version} to v${version + 1}`
    try {
      data = step(data)
    } catch (cause) {
      throw new GlynError(
        'AGGREGATE_FAILED',
        `${call} threw: ${fullMessage(cause)}${errorLocationOf(cause)}`,
        {
          cause,
          details: { misfit: 'upcast-failed' satisfies Misfit },
        },
      )
    }
    requireSyncResult(data, call, 'upcast-failed')
    version += 1
  }
  if (replacement === undefined) return [{ type: event.type, version, data, ...mark }]
  if (!isSplit(replacement))
    return upcastEvent(aggregate, { type: replacement.to, version: 1, data, ...mark })
  return partsOf(aggregate, { type: event.type, version, data }, replacement).flatMap(part =>
    upcastEvent(aggregate, { ...part, ...mark }),
  )
}

/** Each part may repeat data of the stored event, so the parts may be much larger than an entry. */
const partsBytesMax = 64 * 1024 * 1024

/**
 * Splits an event and validates the parts. Each part gets its own copy of the data, so that mutating one cannot affect
 * another.
 */
function partsOf(
  aggregate: AnyAggregate,
  { type, version, data }: Required<DomainEvent>,
  { into, split }: EventSplit,
): readonly Required<DomainEvent>[] {
  const call = `${aggregate.type}: upcast.${type}.split of v${version}`
  const fail = (what: string, cause?: unknown): never => {
    throw new GlynError('AGGREGATE_FAILED', `${call} ${what}`, {
      ...(cause === undefined ? {} : { cause }),
      details: { misfit: 'upcast-failed' satisfies Misfit },
    })
  }
  let parts: unknown = []
  try {
    if (split !== undefined) parts = split(data)
  } catch (cause) {
    fail(`threw: ${fullMessage(cause)}${errorLocationOf(cause)}`, cause)
  }
  requireSyncResult(parts, call, 'upcast-failed')
  if (!Array.isArray(parts))
    return fail(`returned ${showValue(parts, 80)}; allowed: a list of { type, data }, [] for nothing`)
  if (parts.length > limits.eventsPerCommandMax)
    fail(`returned ${parts.length} events; allowed: ${limits.eventsPerCommandMax}`)
  if (leastJsonBytes(parts, partsBytesMax) > partsBytesMax)
    fail(`returned too much data; allowed: ${partsBytesMax} bytes`)
  return parts.map((part: unknown, index): Required<DomainEvent> => {
    const where = `returned at [${index}]`
    if (typeof part !== 'object' || part === null)
      return fail(`${where} ${showValue(part, 80)}; allowed: { type, data }`)
    const { type: name, version: own = 1, data: partData = {} } = part as Partial<DomainEvent>
    if (name === undefined || !into.includes(name))
      return fail(`${where} the type ${showValue(name, 80)}; allowed: ${inEnglish(into)}, as \`into\` says`)
    const newest = currentVersion(aggregate, name)
    if (!Number.isSafeInteger(own) || own < 1 || own > newest)
      fail(
        `${where} ${name} with version ${showValue(own, 80)}; allowed: ${newest === 1 ? '1' : `1 to ${newest}`}`,
      )
    try {
      return { type: name, version: own, data: toJson(partData, 'data') }
    } catch (cause) {
      return fail(`${where} ${name} with data that is not JSON: ${fullMessage(cause)}`, cause)
    }
  })
}

/** Describes a mismatch, for example `CustomerDepositedCash v3, and the aggregate knows versions 1 to 2`. */
export function describeMisfit(
  aggregate: AnyAggregate,
  event: { readonly type: string; readonly version: number },
): string {
  const name = `${event.type} v${event.version}`
  if (misfitOf(aggregate, event) === 'unknown-type')
    return `${name}, and the aggregate knows only ${(aggregate.events ?? []).join(', ')}`
  const newest = currentVersion(aggregate, event.type)
  return `${name}, and the aggregate knows ${newest === 1 ? 'version 1 only' : `versions 1 to ${newest}`}`
}

/**
 * Throws AGGREGATE_FAILED for a promise. It would be mistaken for a state or data without fields, which would defeat
 * the business rules.
 */
export function requireSyncResult(result: unknown, call: string, misfit: Misfit): unknown {
  if (!isPromise(result)) return result
  throw new GlynError(
    'AGGREGATE_FAILED',
    `${call} returned a promise; it must return its result synchronously`,
    {
      details: { misfit },
    },
  )
}

const none: readonly Upcast[] = []
/** Caches the list form of chains that are keyed by version. */
const listed = new WeakMap<object, readonly Upcast[]>()

function entryOf(
  aggregate: AnyAggregate,
  eventType: string,
): UpcastChain | EventRename | EventSplit | undefined {
  const { upcast } = aggregate
  return upcast !== undefined && Object.hasOwn(upcast, eventType) ? upcast[eventType] : undefined
}

/** Returns the type's rename or split, or undefined if it has neither. */
function replacementOf(aggregate: AnyAggregate, eventType: string): EventRename | EventSplit | undefined {
  const entry = entryOf(aggregate, eventType)
  return entry !== undefined && (isSplit(entry) || isRename(entry)) ? entry : undefined
}

function stepsOf(aggregate: AnyAggregate, eventType: string): readonly Upcast[] {
  const entry = entryOf(aggregate, eventType)
  const chain = entry !== undefined && (isSplit(entry) || isRename(entry)) ? entry.steps : entry
  if (chain === undefined) return none
  if (isList(chain)) return chain
  let steps = listed.get(chain)
  if (steps === undefined) {
    steps = Object.keys(chain)
      .sort((a, b) => Number(a) - Number(b))
      .flatMap(version => chain[Number(version)] ?? [])
    listed.set(chain, steps)
  }
  return steps
}

const isList = (chain: UpcastChain): chain is readonly Upcast[] => Array.isArray(chain)

function misfitError(aggregate: AnyAggregate, event: Required<DomainEvent>, misfit: Misfit): GlynError {
  const text = `${aggregate.type}: the history has ${describeMisfit(aggregate, event)}`
  return new GlynError('AGGREGATE_FAILED', text, { details: { misfit } })
}
