// Gives `handle` events whose personal fields record their key when they are read.
import { forgottenEventType } from '../../../core/aggregate/system-types.ts'
import type { EventEnvelope } from '../../../core/events/event.ts'
import { lacksRest, watchPersonal, wholeData } from '../../../core/events/personal-fields.ts'
import type { NormalQuery, QueryDeclaration } from '../query-declaration.ts'
import type { ReadModel } from './read-model/read-model.ts'

export interface Target {
  readonly query: NormalQuery
  readonly model: ReadModel
}

/** Its message has no values, so `check` prints it whole. */
export class PersonalReadError extends Error {}

/** Such a query deletes the rows of events without `rest` itself. */
export const receivesForgotten = ({ filter }: Pick<QueryDeclaration, 'filter'>): boolean =>
  filter.eventTypes?.includes(forgottenEventType) ?? true

/** Calls `handle` with the watched events. Throws if it reads a personal field that no rebuild could remove. */
export function watchReads<Result>(
  target: Target,
  events: readonly EventEnvelope[],
  handle: (events: readonly EventEnvelope[]) => Result,
): Result {
  // In `check` and `givenEvents`, an event may have personal fields and no key.
  if (events.every(({ key, personal }) => (key ?? personal) === undefined)) return handle(events)
  const { readKeys } = target.model
  let lastRead: readonly [type: string, field: string] | undefined
  const watched = events.map(event => {
    const { key } = event
    if (key !== undefined && lacksRest(event)) {
      readKeys.addOlderEvent()
      if (receivesForgotten(target.query)) return event
      return watchPersonal({ ...event, personal: [wholeData] }, () => readKeys.add(key))
    }
    return watchPersonal(event, field => {
      lastRead = [event.type, field]
      requireRebuildable(target, lastRead)
      if (key !== undefined) readKeys.add(key)
    })
  })
  const result = handle(watched)
  // The call may have caught the error.
  if (lastRead !== undefined) requireRebuildable(target, lastRead)
  return result
}

function requireRebuildable({ query }: Target, [type, field]: readonly [string, string]): void {
  if (!query.takesMessages) return
  const what = field === wholeData ? 'the personal data' : `the personal field ${field}`
  throw new PersonalReadError(
    `query ${query.name} reads ${what} of ${type}, but it has an onMessage, so forget could not rebuild it. Read personal fields in a separate query`,
  )
}
