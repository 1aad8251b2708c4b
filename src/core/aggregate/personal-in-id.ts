// Finds a personal value that is also the aggregate's id. Ids are stored as plain text, so `forget` cannot erase it.
import type { RecordedEvent } from '../events/record.ts'
import type { AnyAggregate } from './definition.ts'
import { personalValues } from './personal.ts'

/** Marks the warning in a node's log. A test cluster repeats it as a process warning with this code. */
export const unsafeCode = 'GLYN_UNSAFE_CODE'

/** A shorter value may equal an id by chance. */
const charactersMin = 3

/** Returns a warning without the value, if the id is a personal string of these events, or contains their email address. */
export function findPersonalInId(
  aggregate: AnyAggregate,
  id: string,
  events: readonly RecordedEvent[],
): string | undefined {
  const isInId = (value: unknown): boolean =>
    typeof value === 'string' &&
    value.length >= charactersMin &&
    (value.includes('@') ? id.toLowerCase().includes(value.toLowerCase()) : id === value)
  for (const { type, data } of events) {
    const found = personalValues(aggregate, { type, data: JSON.parse(data) }).find(({ value }) =>
      isInId(value),
    )
    if (found !== undefined)
      return `its id contains the personal ${found.path || 'data'} of ${type}, and forget cannot erase an id. Use an opaque id such as a UUID, and \`claims\` to keep the value unique`
  }
  return undefined
}
