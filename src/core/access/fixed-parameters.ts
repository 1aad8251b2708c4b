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

/** What an answer receives, and a check of its result. */
export interface WatchedParameters {
  readonly parameters: unknown
  /** Throws FORBIDDEN if the answer has ignored a fixed parameter, because it would then return every tenant's rows. */
  checkRead(json: string): void
}

/** Undoes {@link withFixed}. `check` takes what the answer is about to receive, and throws FORBIDDEN. */
export function splitFixed(parameters: unknown): {
  readonly sent: unknown
  check(received: unknown): WatchedParameters
} {
  if (!isObject(parameters) || !Object.hasOwn(parameters, fixedField))
    return { sent: parameters, check: unwatched }
  const { [fixedField]: field, ...sent } = parameters
  const choices = Array.isArray(field) ? (field.filter(isObject) as FixedParameters[]) : []
  return {
    sent,
    check(received) {
      const met = choices
        .filter(fixed => hasValues(fixed, isObject(received) ? received : {}))
        .map(Object.keys)
      if (met.some(names => names.length === 0)) return unwatched(received)
      if (met.length > 0) return watchReads(received as Parameters, met)
      const names = [...new Set(choices.flatMap(Object.keys))].join(', ')
      throw new GlynError(
        'FORBIDDEN',
        `the answer would not receive the granted value of ${names}, because the question's schema drops or changes it, or the value has another type. Make the schema and the grant in config/users.ts agree`,
      )
    },
  }
}

const unwatched = (parameters: unknown): WatchedParameters => ({ parameters, checkRead() {} })

const blanks: readonly unknown[] = [null, false, 0, '']

/**
 * Whether a value reveals no row, as in `{ items: [], next: null, limit: 20 }`, where `limit` repeats a parameter. An answer
 * may return such a value before it needs its fixed parameters.
 */
function isEmpty(value: unknown, received: Parameters): boolean {
  if (Array.isArray(value)) return value.length === 0
  if (!isObject(value)) return blanks.includes(value)
  return Object.entries(value).every(([name, field]) => field === received[name] || isEmpty(field, received))
}

/** Uses getters, because SQLite binds only plain objects. The answer must read all names of one choice. */
function watchReads(received: Parameters, choices: readonly (readonly string[])[]): WatchedParameters {
  const unread = new Set(choices.flat())
  const parameters: object = Object.assign(Object.create(Object.getPrototypeOf(received)), received)
  for (const name of unread) {
    let value = received[name]
    Object.defineProperty(parameters, name, {
      enumerable: true,
      get() {
        unread.delete(name)
        return value
      },
      set(other) {
        value = other
      },
    })
  }
  return {
    parameters,
    checkRead(json) {
      if (choices.some(names => !names.some(name => unread.has(name)))) return
      if (isEmpty(JSON.parse(json), received)) return
      throw new GlynError('FORBIDDEN', ignoredText([...unread]))
    },
  }
}

export const ignoredText = (names: readonly string[]): string =>
  `the answer never reads ${names.join(', ')}, which its grant fixes, so it could return rows that are not granted. Use that parameter in the answer, or remove it from the grant in config/users.ts`
