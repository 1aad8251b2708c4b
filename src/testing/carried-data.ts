// Finds personal data that a carry event copies out of encrypted events, where `forget` cannot erase it. A node cannot find
// it, because it decides from a state, and no longer knows which event a value came from.
import type { AnyAggregate } from '../core/aggregate/aggregate.ts'
import { subjectsOf } from '../core/aggregate/subjects-of.ts'
import { fullMessage } from '../core/errors.ts'
import type { RecordedEvent } from '../core/events/record.ts'
import { carriedIn } from '../core/history/retention.ts'

/** Returns a warning for each new event with a string that only the events of other subjects had before. */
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
  const described = all.map(({ type, data }, index) => ({
    type,
    subject: subjects[index],
    strings: stringsIn(JSON.parse(data)),
  }))
  return described.slice(past.length).flatMap(({ type, subject, strings }) => {
    const copied = strings.filter(value => {
      const sources = described.slice(0, past.length).filter(source => source.strings.includes(value))
      const isKnown = sources.some(source => source.subject === undefined || source.subject === subject)
      // Ids and subjects are opaque.
      return sources.length > 0 && !isKnown && value !== id && !subjects.includes(value)
    })
    if (copied.length === 0) return []
    return `${type} copies ${JSON.stringify(copied)} out of encrypted events, so forget cannot erase it. Carry personal data in a separate event with its subject`
  })
}

function stringsIn(value: unknown): readonly string[] {
  if (typeof value === 'object' && value !== null) return Object.values(value).flatMap(stringsIn)
  return typeof value === 'string' && value !== '' ? [value] : []
}
