// When a leader refuses a workflow's command to a grouped type, it tells the sender whether the reason may be personal.
import { isGlynError } from '../errors.ts'

/** Part of a rejection, also of a stored one, or of the details of an error. */
export interface SubjectUse {
  /** Whether the decision used a member with a `subject`. Absent if that is unknown. */
  readonly usedSubject?: boolean
}

/** Returns what the leader has added to a rejection or an error, for spreading into another object. */
export function subjectUseOf(refusal: object): SubjectUse {
  const { usedSubject } = ((isGlynError(refusal) ? refusal.details : refusal) ?? {}) as SubjectUse
  return typeof usedSubject === 'boolean' ? { usedSubject } : {}
}
