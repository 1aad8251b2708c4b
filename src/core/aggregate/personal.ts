// Applies an aggregate's `personal`: it computes the erased form of an event, which is stored beside the ciphertext.
import { type ReplayedEvent, replayed } from '../code/replayed.ts'
import { GlynError } from '../errors.ts'
import type { DomainEvent } from '../events/event.ts'
import { hasFields, wholeData } from '../events/personal-fields.ts'
import type { RecordedEvent } from '../events/record.ts'
import type { Rest } from '../events/sealed-data.ts'
import { isCurrent, readsEventData, upcastEvent } from '../events/upcast.ts'
import { locatedMessage } from '../failures/located-message.ts'
import { fromJsonToWrite, toJson } from '../json/json.ts'
import { eventIssues } from '../json/schema-issues.ts'
import { findUselessRule } from './check-personal.ts'
import type { AnyAggregate } from './definition.ts'
import type { Rule, StandIn } from './personal-types.ts'

/** Returns the token for the JSON of a personal value. */
export type TokenOf = (json: string) => string

const own = <Value>(values: Readonly<Record<string, Value>>, name: string): Value | undefined =>
  Object.hasOwn(values, name) ? values[name] : undefined

type Classifying = Pick<AnyAggregate, 'personal'>

const rulesOf = ({ personal = {} }: Classifying, type: string): Rule | undefined => own(personal, type)

/** A path joins the names of nested fields with dots, and has no indexes. The path of the whole data is empty. */
const pathTo = (path: string, name: string): string => (path === '' ? name : `${path}.${name}`)

const hasStandIn = (rule: Rule | undefined): boolean =>
  typeof rule === 'object' ? Object.values(rule).some(hasStandIn) : typeof rule === 'function'

/** Throws AGGREGATE_FAILED, with a message that has no personal values. */
export function restOf(
  aggregate: AnyAggregate,
  event: RecordedEvent,
  { origin, tokenOf }: { readonly origin: ReplayedEvent; readonly tokenOf: TokenOf },
): Rest {
  const { type, version, data } = classifiedForm(aggregate, event, origin)
  try {
    const missing = unclassifiedFields(aggregate, { type, data })
    if (missing.length > 0)
      throw new Error(
        `it does not classify ${missing.map(path => (path === wholeData ? 'the data' : path)).join(', ')}. Write 'keep', or for personal data a stand-in such as () => 'erased'`,
      )
    const { erased, personal, kept } = erase(rulesOf(aggregate, type), data, tokenOf)
    const rest = JSON.stringify(erased)
    if (personal.length > 0 && readsEventData(aggregate)) {
      const stored = { type, version, data: JSON.parse(rest) as unknown }
      for (const part of upcastEvent(aggregate, stored)) {
        const issues = eventIssues(aggregate, part)
        if (issues !== null) throw new Error(`a stand-in does not match the event's schema: ${issues}`)
      }
    }
    const result = kept.size === 0 ? { rest, personal } : { rest, personal, kept: [...kept] }
    if (type === event.type && version === event.version) return result
    const former = personal.length === 0 ? [] : formerFields(JSON.parse(event.data), data, personal)
    return { ...result, personal: [...personal, ...former], restAs: { type, version } }
  } catch (cause) {
    const text = `${aggregate.type}: personal.${type}: ${locatedMessage(cause)}`
    throw new GlynError('AGGREGATE_FAILED', text, { cause })
  }
}

/**
 * `personal` describes the newest version, so an older one is upcast first. An event that is split has no single newest
 * form, and is classified as it is, under its former name.
 */
function classifiedForm(aggregate: AnyAggregate, event: RecordedEvent, origin: ReplayedEvent) {
  const asStored = { ...event, data: fromJsonToWrite(event.data) }
  if (isCurrent(aggregate, event)) return asStored
  const [only, ...others] = replayed(origin, () =>
    upcastEvent(aggregate, { ...event, data: JSON.parse(event.data) as unknown }),
  )
  if (only === undefined || others.length > 0) return asStored
  return { ...only, data: JSON.parse(JSON.stringify(only.data ?? null)) as unknown }
}

/**
 * During a deployment, code without the upcaster reads the stored form. Its fields that the newest form lacks count as
 * personal, unless a kept field has their value.
 */
function formerFields(stored: unknown, newest: unknown, personal: readonly string[]): readonly string[] {
  if (!hasFields(stored) || !hasFields(newest)) return []
  const kept = Object.keys(newest).flatMap(name =>
    personal.includes(name) ? [] : JSON.stringify(newest[name]),
  )
  return Object.keys(stored).filter(
    name => !Object.hasOwn(newest, name) && !kept.includes(JSON.stringify(stored[name])),
  )
}

/** Saves the hash for a token. `length` would not do, because it omits parameters that have a default. */
const ignoresToken = (standIn: StandIn): boolean => String(standIn).startsWith('() =>')

/** The rules must classify all of the data. */
function erase(rules: Rule | undefined, data: unknown, tokenOf: TokenOf) {
  const kept = new Set<string>()
  function replace(rule: Rule | undefined, value: unknown, path: string): unknown {
    if (value === null) return null
    if (typeof rule === 'function')
      return toJson(rule(ignoresToken(rule) ? '' : tokenOf(JSON.stringify(value))), 'a stand-in')
    if (typeof rule !== 'object') {
      kept.add(path)
      return value
    }
    if (Array.isArray(value)) return value.map(item => replace(rule, item, path))
    const fields = Object.entries(value as object)
    return Object.fromEntries(
      fields.map(([name, one]) => [name, replace(rule[name], one, pathTo(path, name))]),
    )
  }
  if (typeof rules === 'object' && hasFields(data)) {
    const erased: Record<string, unknown> = { ...data }
    const personal = Object.keys(data).filter(name => hasStandIn(rules[name]))
    for (const name of personal) erased[name] = replace(rules[name], data[name], name)
    return { erased, personal, kept }
  }
  if (!hasStandIn(rules) || (data === null && typeof rules === 'object'))
    return { erased: data, personal: [], kept }
  return { erased: replace(rules, data, '') ?? null, personal: [wholeData], kept }
}

/** Returns the paths of the fields that `personal` does not list. A value without fields needs one rule for all of it. */
export function unclassifiedFields(aggregate: Classifying, { type, data }: DomainEvent): readonly string[] {
  const missing: string[] = []
  function visit(rule: Rule | undefined, value: unknown, path: string): void {
    if (typeof rule === 'function' || value === null) return
    if (hasFields(value))
      for (const name of Object.keys(value)) {
        const inner = typeof rule === 'object' ? own(rule, name) : undefined
        if (inner === undefined) missing.push(pathTo(path, name))
        else if (typeof inner === 'object') visit(inner, value[name], pathTo(path, name))
      }
    else if (Array.isArray(value) && typeof rule === 'object')
      for (const item of value) visit(rule, item, path)
    else if (rule !== 'keep') missing.push(path || wholeData)
  }
  visit(rulesOf(aggregate, type), data, '')
  return missing.length < 2 ? missing : [...new Set(missing)]
}

/** A value in the data of an event. */
export interface FieldValue {
  /** The top-level field that holds the value, or `*` if the rules do not list the fields of the data. */
  readonly field: string
  readonly path: string
  readonly value: unknown
}

/** Returns the values that have a stand-in, except for null. */
export function personalValues(aggregate: Classifying, { type, data }: DomainEvent): readonly FieldValue[] {
  function valuesIn(rule: Rule | undefined, { field, path, value }: FieldValue): readonly FieldValue[] {
    if (value === null || value === undefined) return []
    if (typeof rule === 'function') return [{ field, path, value }]
    if (typeof rule !== 'object') return []
    if (Array.isArray(value)) return value.flatMap(item => valuesIn(rule, { field, path, value: item }))
    if (!hasFields(value)) return []
    return Object.keys(rule).flatMap(name =>
      valuesIn(rule[name], {
        field: value === data ? name : field,
        path: pathTo(path, name),
        value: own(value, name),
      }),
    )
  }
  return valuesIn(rulesOf(aggregate, type), { field: wholeData, path: '', value: data })
}

/** Returns the top-level fields of the data that hold a personal value. */
export const filledPersonalFields = (aggregate: Classifying, event: DomainEvent): readonly string[] => [
  ...new Set(personalValues(aggregate, event).map(({ field }) => field)),
]

/**
 * An upcaster may move a personal value to any field. The result therefore has every field without `'keep'`, and those
 * that were `stored` as personal.
 */
export function personalAfterUpcast(
  aggregate: AnyAggregate,
  { type, data }: DomainEvent,
  stored: readonly string[],
): readonly string[] {
  if (stored.length === 0) return stored
  const rules = rulesOf(aggregate, type) ?? {}
  if (typeof rules !== 'object' || !hasFields(data) || stored.includes(wholeData)) return [wholeData]
  return Object.keys(data).filter(name => own(rules, name) !== 'keep' || stored.includes(name))
}

/**
 * Throws INVALID_ARGUMENT for a `subject` without `personal`, and for a rule that erases nothing. Only a node that runs the
 * code calls this, because `check` must still load the release before the upgrade.
 */
export function requirePersonal(aggregate: AnyAggregate): void {
  const { type, subject, personal } = aggregate
  if (subject !== undefined && personal === undefined)
    throw new GlynError(
      'INVALID_ARGUMENT',
      `aggregate ${type} has a subject, but no \`personal\`. Classify each field of its encrypted events, as in personal: { Registered: { plan: 'keep', name: () => 'erased' } }. \`glyn-node check\` lists the fields. See docs/build/erasure.md`,
    )
  const useless = findUselessRule(aggregate)
  if (useless !== undefined)
    throw new GlynError('INVALID_ARGUMENT', `aggregate ${type}: ${useless.problem}. ${useless.remedy}`)
}
