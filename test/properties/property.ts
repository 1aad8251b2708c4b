// Runs fast-check properties as tap tests, and checks what every decoder promises for any input.
// The seed is fixed. `SEED=7` selects another one, and `RUNS=50` runs fifty times as many cases.
import { getHeapStatistics } from 'node:v8'
import { createContext, Script } from 'node:vm'
import * as fc from 'fast-check'
import type { Test } from 'tap'
import { type ErrorCode, hasCode } from '../../src/core/errors.ts'

const seed = Number(process.env['SEED'] ?? 1)
const runsFactor = Number(process.env['RUNS'] ?? 1)

interface PropertyOptions<Input> {
  readonly runs?: number
  /** Inputs that once failed. They run first, whatever the seed is. */
  readonly examples?: readonly Input[]
}

/** Declares a test. `check` throws if the claim is false, and the failure then shows the seed and the smallest input that was found. */
export function property<Input>(
  t: Test,
  claim: string,
  inputs: fc.Arbitrary<Input>,
  check: (input: Input) => void | Promise<void>,
  { runs = 100, examples = [] }: PropertyOptions<NoInfer<Input>> = {},
): void {
  t.test(claim, async t => {
    const numRuns = runs * runsFactor + examples.length
    const parameters = { seed, numRuns, examples: examples.map((example): [Input] => [example]) }
    try {
      await fc.assert(fc.asyncProperty(inputs, withBoundedShrinking(check)), parameters)
      t.pass(`${numRuns} cases`)
    } catch (error) {
      const { message, cause } = error as Error
      t.fail(`replay with SEED=${seed} RUNS=${runsFactor}`, {
        input: message.slice(0, 4000),
        error: String(cause).slice(0, 4000),
      })
    }
  })
}

/** Shrinking a large input can take minutes. Five seconds after the first failure every candidate passes, which ends the search. */
function withBoundedShrinking<Input>(check: (input: Input) => void | Promise<void>) {
  let endsAtMs = Number.POSITIVE_INFINITY
  return async (input: Input): Promise<void> => {
    if (performance.now() > endsAtMs) return
    try {
      await check(input)
    } catch (error) {
      if (!fc.PreconditionFailure.isFailure(error)) endsAtMs = Math.min(endsAtMs, performance.now() + 5000)
      throw error
    }
  }
}

/** No input in these tests is larger than a megabyte, and the largest frame that a length field may announce is 40 MB. */
const allocatedBytesMax = 64 * 1024 * 1024

export const refused = Symbol('refused')

/** Returns the decoded value, or `refused` for a GlynError with one of the codes. Any other exception or a huge allocation fails. */
export async function attempt<Value>(
  decode: () => Value | Promise<Value>,
  ...codes: readonly ErrorCode[]
): Promise<Value | typeof refused> {
  const before = getHeapStatistics().external_memory
  let result: Value | typeof refused
  try {
    result = await decode()
  } catch (error) {
    if (!hasCode(error, ...codes)) throw error
    result = refused
  }
  const allocated = getHeapStatistics().external_memory - before
  if (allocated > allocatedBytesMax) throw new Error(`decoding allocated ${allocated} bytes`)
  return result
}

const call = new Script('work()')
const context = createContext({ work: undefined })

/** Interrupts synchronous work that hangs, such as a backtracking regular expression. A timer could not do that. */
export function withDeadline<Value>(work: () => Value): Value {
  context['work'] = work
  return call.runInContext(context, { timeout: 10_000 }) as Value
}
