// A user may be granted a question only with certain parameter values. The question's schema can change or drop a value,
// so the values are compared in the query's thread, after validation. They travel there inside the parameters, and so
// accompany a question that is forwarded, retried or watched.

import { systemPrefix } from '../aggregate/system-types.ts'
import { GlynError } from '../errors.ts'

/** The values that a grant requires, by parameter name. */
export type FixedParameters = Readonly<Record<string, string | number | boolean>>

type Parameters = Readonly<Record<string, unknown>>

const fixedField = `${systemPrefix}fixed`

const isObject = (value: unknown): value is Parameters =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

/** A URL has only strings, so a sent value is compared as text. */
export const isSentAs = (fixed: FixedParameters, sent: unknown): boolean =>
  isObject(sent) &&
  Object.entries(fixed).every(
    ([name, value]) => sent[name] === value || (typeof value !== 'string' && sent[name] === String(value)),
  )

export const hasValues = (fixed: FixedParameters, received: unknown): boolean =>
  isObject(received) && Object.entries(fixed).every(([name, value]) => received[name] === value)

/** Returns parameters whose question is answered only if it receives the values of one of the `choices`. */
export const withFixed = (parameters: Parameters, choices: readonly FixedParameters[]): Parameters => ({
  ...parameters,
  [fixedField]: choices,
})

/** Earlier releases skip a choice that is not an object, so the mark can accompany a question that is forwarded to them. */
const visitorMark = 'visitor'

/** Like {@link withFixed}, and marks the parameters as those of a visitor. An empty choice allows any values. */
export const asVisitor = (parameters: Parameters, choices: readonly FixedParameters[]): Parameters => ({
  ...parameters,
  [fixedField]: [...choices, visitorMark],
})

export function isOfVisitor(parameters: unknown): boolean {
  const field = isObject(parameters) ? parameters[fixedField] : undefined
  return Array.isArray(field) && field.includes(visitorMark)
}

/** Undoes {@link withFixed}. `check` takes what the answer is about to receive, and throws FORBIDDEN. */
export function splitFixed(parameters: unknown): {
  readonly sent: unknown
  check(received: unknown): void
} {
  if (!isObject(parameters) || !Object.hasOwn(parameters, fixedField)) return { sent: parameters, check() {} }
  const { [fixedField]: field, ...sent } = parameters
  const choices = Array.isArray(field) ? (field.filter(isObject) as FixedParameters[]) : []
  return {
    sent,
    check(received) {
      if (choices.some(fixed => hasValues(fixed, isObject(received) ? received : {}))) return
      const names = [...new Set(choices.flatMap(Object.keys))].join(', ')
      throw new GlynError(
        'FORBIDDEN',
        `the answer would not receive the granted value of ${names}, because the question's schema drops or changes it, or the value has another type. Make the schema and the grant in config/users.ts agree`,
      )
    },
  }
}
