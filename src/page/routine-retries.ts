// Separates the first few attempts at an event from the failures that need an operator. Only the latter are red.
import { routineAttemptsMax } from '../api/readers/describe-calls.ts'
import type { Failure, FailureList } from '../api/readers/failures-api.ts'

export const isRoutineFailure = ({ state, attempts }: Failure): boolean =>
  state === 'failing' && attempts !== null && attempts <= routineAttemptsMax

export const withoutRoutineRetries = ({ owners, silent }: FailureList): FailureList => ({
  owners: owners.map(owner => {
    const failures = owner.failures.filter(one => !isRoutineFailure(one))
    return { ...owner, total: owner.total - (owner.failures.length - failures.length), failures }
  }),
  silent,
})
