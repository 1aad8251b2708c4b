// Checks the size of an answer before it is encoded and leaves the query's thread.
import { GlynError, hasCode } from '../../../../core/errors.ts'

/** A larger answer needs a turn in the node's queue of large answers. docs/reference/limits.md states it for users. */
export const largeAnswerBytes = 4 * 1024 ** 2
/** The number of large answers whose size is remembered. */
const rememberedMax = 32

const encoder = new TextEncoder()

interface SizedQuestion {
  readonly question: string
  /** JSON text. */
  readonly parameters: string
  readonly refusesLarge: boolean
}

/** Returns the expected size of the answer, if the error is the refusal of a large one. */
export function refusedBytesOf(error: unknown): number | undefined {
  if (!hasCode(error, 'OVERLOADED')) return undefined
  return (error.details as { readonly largeAnswerBytes?: number } | undefined)?.largeAnswerBytes
}

/**
 * The result runs `answer` and encodes its JSON. It throws QUERY_FAILED above `bytesMax`. If the question refuses a large
 * answer, it throws the error that {@link refusedBytesOf} reads.
 */
export function createSizeGuard(
  name: string,
  bytesMax: number,
): (asked: SizedQuestion, answer: () => Promise<string>) => Promise<Uint8Array<ArrayBuffer>> {
  /** The sizes of recent large answers, so that a repeated question is refused without running it. */
  const sizes = new Map<string, number>()
  const refusal = (bytes: number): GlynError =>
    new GlynError('OVERLOADED', `query ${name}: a large answer must wait for its turn`, {
      details: { largeAnswerBytes: bytes },
    })

  return async ({ question, parameters, refusesLarge }, answer) => {
    const key = `${question} ${parameters}`
    const expected = sizes.size === 0 ? undefined : sizes.get(key)
    if (refusesLarge && expected !== undefined) throw refusal(expected)
    if (expected !== undefined) sizes.delete(key)
    const json = await answer()
    const bytes = Buffer.byteLength(json)
    if (bytes > bytesMax) {
      const text = `query ${name}: the answer to ${question} has ${bytes} bytes; allowed: ${bytesMax}. Ask for less, or start the node with a higher --answer-mb-max`
      throw new GlynError('QUERY_FAILED', text, { details: { bytes, allowed: bytesMax } })
    }
    if (bytes > largeAnswerBytes) {
      sizes.set(key, bytes)
      const [oldest = key] = sizes.keys()
      if (sizes.size > rememberedMax) sizes.delete(oldest)
      if (refusesLarge) throw refusal(bytes)
    }
    return encoder.encode(json)
  }
}
