// Finds personal data that a carry event copies out of encrypted events, where `forget` cannot erase it. A node cannot find
// it, because it decides from a state, and no longer knows which event a value came from.
import type { AnyAggregate } from '../core/aggregate/aggregate.ts'
import type { Rule } from '../core/aggregate/personal-types.ts'
import { subjectsOf } from '../core/aggregate/subjects-of.ts'
import { fullMessage } from '../core/errors.ts'
import { hasFields } from '../core/events/personal-fields.ts'
import type { RecordedEvent } from '../core/events/record.ts'
import { carriedIn } from '../core/history/retention.ts'

/** Returns a warning for each new event with a string that was personal before, and is now kept or has another subject. */
export function findCarriedData(
  aggregate: AnyAggregate,
  id: string,
  past: readonly RecordedEvent[],
  events: readonly RecordedEvent[],
): readonly string[] {
  if (aggregate.subject === undefined || carriedIn(aggregate, events) === undefined) return []
  const all = [...past, ...events]
  let subjects: readonly (string | undefined)[]
  try {
    subjects = subjectsOf(aggregate, id, all)
  } catch (error) {
    return [`its carry events were not checked for personal data. ${fullMessage(error)}`]
  }
  const described = all.map(({ type, data }, index) => {
    const event = { type, data: JSON.parse(data) as unknown }
    const subject = subjects[index]
    return {
      type,
      subject,
      strings: stringsIn(event.data),
      kept: stringsIn(subject === undefined ? event.data : keptIn(aggregate.personal?.[type], event.data)),
    }
  })
  return described.slice(past.length).flatMap(({ type, subject, strings, kept }) => {
    const copied = strings.filter(value => {
      const sources = described.slice(0, past.length).filter(source => source.strings.includes(value))
      const isKnown = sources.some(
        source => source.kept.includes(value) || (source.subject === subject && !kept.includes(value)),
      )
      // Ids and subjects are opaque.
      return sources.length > 0 && !isKnown && value !== id && !subjects.includes(value)
    })
    if (copied.length === 0) return []
    return `${type} copies ${JSON.stringify(copied)} out of encrypted events, so forget cannot erase it. Carry personal data in a personal field of an event with its subject`
  })
}

function keptIn(rule: Rule | undefined, value: unknown): unknown {
  if (typeof rule !== 'object') return rule === 'keep' ? value : null
  if (Array.isArray(value)) return value.map(item => keptIn(rule, item))
  return hasFields(value) ? Object.keys(rule).map(name => keptIn(rule[name], value[name])) : null
}

function stringsIn(value: unknown): readonly string[] {
  if (typeof value === 'object' && value !== null) return Object.values(value).flatMap(stringsIn)
  return typeof value === 'string' && value !== '' ? [value] : []
}
