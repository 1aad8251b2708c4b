// Finds the subjects that the present code gives to events which were stored without a key.
import { applyStored, replayPage } from '../../aggregates/aggregate-code.ts'
import type { LeaderReads } from '../../aggregates/leader-reads.ts'
import { callTimeoutMs } from '../../api/timeouts.ts'
import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import { subjectOf, subjectTakesState } from '../../core/aggregate/subjects-of.ts'
import { isOwnEvent, removedEventType } from '../../core/aggregate/system-types.ts'
import type { Clock } from '../../core/clock.ts'
import { hasCode } from '../../core/errors.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import { copyState } from '../../core/state/own-state.ts'
import { accessFor } from '../../core/state/state-access.ts'
import { referenceOf } from '../../store/event-cipher.ts'
import type { CodeGuard } from '../../time/code-guard.ts'

const pageEvents = 200

export interface SubjectWalkNeeds {
  readonly scope: string
  readonly clock: Clock
  readonly codeGuard: CodeGuard
  readonly reads: Pick<LeaderReads, 'loadEvents'>
}

/** An old event may lack what today's code needs. That must not hide the other events. */
function unlessFailed<Result>(code: () => Result, otherwise: Result): Result {
  try {
    return code()
  } catch (error) {
    if (!hasCode(error, 'AGGREGATE_FAILED')) throw error
    return otherwise
  }
}

/** Returns the reference of an unencrypted event's subject, or undefined if it has none or `subject` fails on it. */
export function referenceOfPlain(
  { scope }: Pick<SubjectWalkNeeds, 'scope'>,
  definition: AnyAggregate,
  row: StoredEvent,
  state?: unknown,
): string | undefined {
  const subject = unlessFailed(() => subjectOf(definition, row.aggregateId, row, state), undefined)
  return subject === undefined ? undefined : referenceOf(scope, subject)
}

/**
 * Visits the application's events of one aggregate, until `visit` returns false. Those without a key come with the
 * reference of their subject. Throws like `loadEvents`.
 */
export async function walkSubjects(
  needs: SubjectWalkNeeds,
  definition: AnyAggregate,
  id: string,
  signal: AbortSignal,
  visit: (row: StoredEvent, reference: string | undefined) => boolean,
): Promise<void> {
  const access = accessFor(definition)
  let state = copyState(definition.emptyState, true)
  let isWanted = true
  function step(row: StoredEvent): void {
    if (!isWanted || row.type === removedEventType) return
    const find = (own: unknown) => referenceOfPlain(needs, definition, row, own)
    if (!isOwnEvent(row.type))
      isWanted = visit(row, row.key === undefined ? access.read(state, find) : undefined)
    if (subjectTakesState(definition)) state = unlessFailed(() => applyStored(definition, state, row), state)
  }
  for (let fromSequence = 1; isWanted;) {
    const range = { fromSequence, limit: pageEvents }
    const options = { timeoutMs: callTimeoutMs, signal }
    const { events, isCut } = await needs.reads.loadEvents({ type: definition.type, id }, range, options)
    replayPage(needs.codeGuard, definition, events, step)
    if (events.length < pageEvents && !isCut) return
    fromSequence = (events.at(-1)?.sequence ?? fromSequence) + 1
  }
}
