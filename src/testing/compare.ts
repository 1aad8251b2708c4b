// Reports a failed expectation with a diff and a stack trace that starts in the test.

import { AssertionError, deepStrictEqual } from 'node:assert'
import { aggregateName } from '../core/aggregate/aggregate-name.ts'
import { stringify } from '../core/json/non-json-values.ts'
import type { Send } from '../readers/process/actions.ts'

// biome-ignore lint/complexity/noBannedTypes: what AssertionError takes.
export type From = Function

/** Compares the values as JSON. Throws an AssertionError with a diff, whose stack starts at the caller of `from`. */
export function compare(
  found: unknown,
  expected: unknown,
  { what, from }: { readonly what: string; readonly from: From },
): void {
  try {
    deepStrictEqual(throughJson(found), throughJson(expected))
  } catch (error) {
    if (!(error instanceof AssertionError)) throw error
    const { actual, expected: wanted } = error
    throw new AssertionError({
      // Node appends the diff to this message.
      message: `${what} is not what was expected:`,
      actual,
      expected: wanted,
      operator: 'deepStrictEqual',
      stackStartFn: from,
    })
  }
}

export const throughJson = (value: unknown): unknown =>
  value === undefined ? undefined : (JSON.parse(stringify(value, 'value') as string) as unknown)

export const shownSend = ({
  aggregate: { type, id },
  command,
}: Pick<Send, 'aggregate' | 'command'>): unknown => ({
  to: aggregateName({ type, id }),
  command: command.type,
  data: throughJson(command.data),
})
