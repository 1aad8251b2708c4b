// Decides whether the reason for a failure or a rejection may contain personal data, and so must not be stored unencrypted.
import { groupingOf } from '../core/aggregate/grouping.ts'
import type { SubjectUse } from '../core/aggregate/subject-use.ts'
import type { AggregateBindings } from './aggregate-code.ts'

/**
 * True if the type has a `subject`. The reason for refusing a command may also come from another member of the group, or
 * name a value that it claims, so `withGroup` includes the types that can be in the same group.
 */
export type IsPersonal = (type: string, options?: { readonly withGroup: boolean }) => boolean

export const createIsPersonal =
  (aggregates: Pick<AggregateBindings, 'get' | 'keys'>): IsPersonal =>
  (type, options) => {
    const definition = aggregates.get(type)?.definition
    if (definition === undefined) return false
    if (definition.subject !== undefined) return true
    const grouping = groupingOf(definition)
    if (options?.withGroup !== true || grouping === false) return false
    return [...aggregates.keys()].some(name => {
      const other = aggregates.get(name)?.definition
      return other?.subject !== undefined && groupingOf(other) === grouping
    })
  }

/** Whether the sender of a refused command must hide the reason. Unless the leader says otherwise, any member may be its source. */
export const hidesReason = (isPersonal: IsPersonal, type: string, { usedSubject }: SubjectUse): boolean =>
  usedSubject === true || isPersonal(type, { withGroup: usedSubject === undefined })
