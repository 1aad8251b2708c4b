// Suggests the nearest valid name.
import { distance } from 'fastest-levenshtein'
import { type ErrorCode, GlynError, isGlynError } from '../../core/errors.ts'

/** A word whose edit distance exceeds this share of its length is not a typo. */
const distanceShareMax = 0.4

export function findNearest(found: string, allowed: readonly string[]): string | null {
  const scored = allowed
    .map(word => ({ word, distance: distance(found.toLowerCase(), word.toLowerCase()) }))
    .sort((a, b) => a.distance - b.distance)
  const best = scored[0]
  if (best === undefined) return null
  const longest = Math.max(best.word.length, found.length)
  return best.distance <= Math.max(1, longest * distanceShareMax) ? best.word : null
}

/**
 * Awaits the call. If its error lists `allowed` names, adds the nearest one to the message and to `details.didYouMean`.
 * `typed` maps each error code to the user's input.
 */
export async function suggesting<Result>(
  typed: Partial<Record<ErrorCode, string>>,
  call: Promise<Result>,
): Promise<Result> {
  try {
    return await call
  } catch (error) {
    throw withSuggestion(typed, error)
  }
}

export function withSuggestion(typed: Partial<Record<ErrorCode, string>>, error: unknown): unknown {
  if (!isGlynError(error)) return error
  const found = typed[error.code]
  const { allowed, didYouMean: existing } = (error.details ?? {}) as {
    allowed?: unknown
    didYouMean?: unknown
  }
  if (found === undefined || !Array.isArray(allowed) || existing !== undefined) return error
  const didYouMean = findNearest(
    String(found),
    allowed.filter(word => typeof word === 'string'),
  )
  if (didYouMean === null) return error
  const details = { ...(error.details as object), didYouMean }
  return new GlynError(error.code, `${error.message}; did you mean ${didYouMean}?`, { cause: error, details })
}
