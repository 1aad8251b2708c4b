// Sends the command of a signed-in user. The permission is checked again before every further attempt, and each attempt
// carries the time for which its check holds. A leader that is later than that hands the command back.
import { isHandedBack } from '../../aggregates/outcomes.ts'
import type { AroundAttempt } from '../../aggregates/remote-aggregates.ts'
import type { Permit } from '../../api/access/users-api.ts'
import type { Outcome } from '../../core/aggregate/outcome.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError, hasCode, mayHaveArrived, messageOf } from '../../core/errors.ts'

/** Carries a failed check past the router, which would retry some codes and blame the leader for others. */
class CheckFailed extends Error {}

const hasStoredNothing = (error: unknown): boolean =>
  error instanceof CheckFailed ||
  isHandedBack(error) ||
  hasCode(error, 'QUERY_LAGGING') ||
  !mayHaveArrived(error)

/** `route` must pass each of its attempts through `around`. Throws the error of a failed check, or OUTCOME_UNKNOWN. */
export async function sendPermitted(
  clock: Clock,
  permit: Permit,
  route: (around: AroundAttempt) => Promise<Outcome>,
): Promise<Outcome> {
  let isFirst = true
  /** The attempts that are running, or whose outcome is unknown. */
  let open = 0
  const renew = (): Promise<number> =>
    permit.renew().catch((cause: unknown) => {
      throw new CheckFailed('the permission was not renewed', { cause })
    })

  const around: AroundAttempt = async (command, send, isHere) => {
    const mustRenew = !isFirst
    isFirst = false
    open += 1
    try {
      const holdsMs = mustRenew ? await renew() : permit.holdsMs
      const limit = isHere ? { permittedUntilMs: clock.now() + holdsMs } : { permittedForMs: holdsMs }
      return await send(Number.isFinite(holdsMs) ? { ...command, ...limit } : command)
    } catch (error) {
      if (hasStoredNothing(error)) open -= 1
      throw error
    }
  }

  try {
    return await route(around)
  } catch (error) {
    if (!(error instanceof CheckFailed) && !isHandedBack(error)) throw error
    const cause = error instanceof CheckFailed ? error.cause : error
    if (open === 0) throw cause
    const text = `an earlier attempt of the command may have taken effect, and it could not be repeated: ${messageOf(cause)}`
    throw new GlynError('OUTCOME_UNKNOWN', text, { cause })
  }
}
