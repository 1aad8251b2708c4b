// Validates what a query file exports, and infers the types of a query (projection).

import type { StandardSchemaV1 } from '@standard-schema/spec'
import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import { isAsync } from '../../core/code/check-definition.ts'
import {
  checkDefinitionFields,
  type FieldNames,
  refuseUnknownFields,
} from '../../core/code/unknown-fields.ts'
import type { GlynError } from '../../core/errors.ts'
import type { DomainEvent } from '../../core/events/event.ts'
import type {
  AggregatesFilter,
  DeliveredType,
  EitherFilter,
  FilteredType,
  ReaderEvents,
} from '../../core/events/event-filter.ts'
import { withCheckedFilter } from '../../core/events/filter-types.ts'
import { checkFilter, checkFormerly, checkReaderName, invalidField } from '../reactions/check-options.ts'
import type { AnswerWithSchema, AnyAnswers, QueryAnswers, QueryDefinition, QueryFunction } from './query.ts'

/** Any query of the full form. Every query definition is assignable to this type. */
export type AnyQuery = QueryDefinition
/** Any query of the function form. */
export type AnyQueryFunction = QueryFunction

/**
 * Infers the parameter types of an answer from its schema, and returns the answer unchanged: `top: defineAnswer({
 * parameters: z.object({ … }), answer: (db, { limit }) => … })`.
 */
export const defineAnswer = <Schema extends StandardSchemaV1, Result>(
  answer: AnswerWithSchema<Schema, Result>,
): AnswerWithSchema<Schema, Result> => answer

/**
 * Validates a query definition and returns it with inferred types.
 *
 * Event types come from `filter: { aggregates: [bankAccount] }`, or from the second parameter of `handle` (`events:
 * readonly EnvelopesOf<typeof bankAccount>[]`). The types of questions, parameters and answers come from `answer`. With
 * the single type argument `<Event>`, the events are typed but the questions are not.
 *
 * Throws INVALID_ARGUMENT with the name of the invalid field.
 */
export function defineQuery<
  Definition extends AnyAggregate,
  Answers extends QueryAnswers,
  Type extends FilteredType<Definition> = DeliveredType<Definition>,
  HandlesRemoved extends boolean = false,
  Result = void,
>(
  definition: Omit<
    QueryDefinition<ReaderEvents<Definition, Type, HandlesRemoved>, Answers, Result & Synchronous<Result>>,
    'filter'
  > & {
    readonly filter: AggregatesFilter<Definition, Type>
    readonly handlesRemoved?: HandlesRemoved
  },
): QueryDefinition<ReaderEvents<Definition, NoInfer<Type>, NoInfer<HandlesRemoved>>, KnownAnswers<Answers>>
export function defineQuery<
  Definition extends AnyAggregate,
  Answers extends AnyAnswers,
  Type extends FilteredType<Definition> = DeliveredType<Definition>,
  HandlesRemoved extends boolean = false,
  Result = void,
>(
  definition: Omit<
    QueryDefinition<ReaderEvents<Definition, Type, HandlesRemoved>, Answers, Result & Synchronous<Result>>,
    'filter'
  > & {
    readonly filter: AggregatesFilter<Definition, Type>
    readonly handlesRemoved?: HandlesRemoved
  },
): QueryDefinition<ReaderEvents<Definition, NoInfer<Type>, NoInfer<HandlesRemoved>>, KnownAnswers<Answers>>
export function defineQuery<Event extends DomainEvent, Answers extends QueryAnswers, Result = void>(
  definition: QueryDefinition<Event, Answers, Result & Synchronous<Result>>,
): QueryDefinition<Event, KnownAnswers<Answers>>
export function defineQuery<Event extends DomainEvent, Answers extends AnyAnswers, Result = void>(
  definition: QueryDefinition<Event, Answers, Result & Synchronous<Result>>,
): QueryDefinition<Event, KnownAnswers<Answers>>
export function defineQuery<Event extends DomainEvent = DomainEvent, Result = void>(
  definition: QueryDefinition<Event, QueryAnswers, Result & Synchronous<Result>>,
): QueryDefinition<Event>
export function defineQuery<Event extends DomainEvent = DomainEvent, Result = void>(
  definition: QueryDefinition<Event, AnyAnswers, Result & Synchronous<Result>>,
): QueryDefinition<Event>
// This overload accepts nothing new. It exists because the compiler reports a mistake against the last overload.
export function defineQuery<
  Definition extends AnyAggregate,
  Answers extends AnyAnswers,
  Type extends FilteredType<Definition> = DeliveredType<Definition>,
  HandlesRemoved extends boolean = false,
  Result = void,
>(
  definition: Omit<
    QueryDefinition<ReaderEvents<Definition, Type, HandlesRemoved>, Answers, Result & Synchronous<Result>>,
    'filter'
  > & {
    readonly filter?: EitherFilter<Definition, Type>
    readonly handlesRemoved?: HandlesRemoved
  },
): QueryDefinition<ReaderEvents<Definition, NoInfer<Type>, NoInfer<HandlesRemoved>>, KnownAnswers<Answers>>
export function defineQuery(input: object): AnyQuery {
  const definition = withCheckedFilter(input)
  checkQuery(definition)
  return definition
}

/** Turns a promise into a compile error that explains itself. Any other result of `handle` is allowed. */
type Synchronous<Result> = unknown extends Result
  ? unknown
  : Result extends PromiseLike<unknown>
    ? 'handle must not be async, because it runs inside a transaction'
    : unknown

/** The inferred answers, or no answers if the compiler inferred no question names. */
export type KnownAnswers<Answers extends AnyAnswers> = string extends keyof Answers ? NoAnswers : Answers

/** The answers of a query that has no questions. */
export type NoAnswers = Readonly<Record<never, never>>

const queryFields: FieldNames<QueryDefinition> = {
  name: true,
  formerly: true,
  version: true,
  rebuildOn: true,
  filter: true,
  handlesRemoved: true,
  order: true,
  copies: true,
  needsEnded: true,
  init: true,
  handle: true,
  onMessage: true,
  answer: true,
  slowAnswers: true,
  watchKeys: true,
  examples: true,
  onError: true,
  attempts: true,
  afterParked: true,
}
const answerFields = { parameters: true, answer: true } as const

/** Throws INVALID_ARGUMENT unless `value` has the full form of a query. */
export function checkQuery(value: unknown): asserts value is AnyQuery {
  if (typeof value !== 'object' || value === null) {
    throw invalid(
      'the definition',
      value,
      'an object { name, handle, … } or a function (aggregateId, events) => …',
    )
  }
  const { name, formerly, version, filter, order, needsEnded, init, handle, onMessage, answer } =
    value as Record<string, unknown>
  checkReaderName('query', name)
  checkDefinitionFields(`query ${name}`, value, queryFields)
  checkFormerly('query', formerly, name)
  if (version !== undefined && !(Number.isSafeInteger(version) && (version as number) > 0)) {
    throw invalid('version', version, 'a positive integer')
  }
  const { rebuildOn, handlesRemoved, copies } = value as Record<string, unknown>
  if (copies !== undefined && !(Number.isSafeInteger(copies) && (copies as number) > 0))
    throw invalid('copies', copies, 'a positive integer, or nothing to run the query on every node')
  if (copies !== undefined && onMessage !== undefined)
    throw invalid(
      'copies',
      copies,
      'nothing in a query with onMessage, whose rows would be lost when a copy moves. Remove copies, or move onMessage to another query',
    )
  if (rebuildOn !== undefined && rebuildOn !== 'code' && rebuildOn !== 'version')
    throw invalid('rebuildOn', rebuildOn, 'code, version')
  if (order !== undefined && order !== 'cluster' && order !== 'partition')
    throw invalid('order', order, "'cluster', 'partition', or nothing for the causal order")
  if (needsEnded !== undefined && typeof needsEnded !== 'boolean')
    throw invalid('needsEnded', needsEnded, 'true or false')
  if (handlesRemoved !== undefined && typeof handlesRemoved !== 'boolean')
    throw invalid('handlesRemoved', handlesRemoved, 'true or false')
  if (typeof handle !== 'function')
    throw invalid('handle', handle, 'a function (aggregateId, events, { db })')
  if (isAsync(handle)) {
    throw invalid(
      'handle',
      handle,
      'a synchronous function, because a transaction is open; only the function form of a query may be async',
    )
  }
  if (init !== undefined && typeof init !== 'function')
    throw invalid('init', init, 'a synchronous function (db)')
  if (isAsync(init)) throw invalid('init', init, 'a synchronous function (db)')
  if (onMessage !== undefined && (typeof onMessage !== 'function' || isAsync(onMessage)))
    throw invalid('onMessage', onMessage, 'a synchronous function (message, { db })')
  checkFilter('query', filter)
  checkAnswers(answer)
  for (const [question, entry] of Object.entries(answer ?? {}))
    refuseUnknownFields(`a field of answer.${question} of query ${name}`, entry, answerFields)
  checkSlowAnswers(value)
  checkWatchKeys(value)
  checkErrorPolicy(value)
}

/** With more attempts, a failure would go unreported for hours. */
const attemptsMax = 100

/** A question that a query answers. */
export interface QueryQuestion {
  readonly question: string
  /** The JSON Schema of the parameters, or null if none is available. */
  readonly parameters: object | null
  /** The names that a function without a schema destructures. The CLI uses them for its advice. Absent if they are unknown. */
  readonly names?: readonly string[]
}

function checkAnswers(answer: unknown): void {
  if (answer === undefined) return
  if (typeof answer !== 'object' || answer === null)
    throw invalid('answer', answer, 'an object with a function for each question')
  for (const [question, reply] of Object.entries(answer)) {
    if (reservedQuestions.includes(question)) {
      throw invalid('answer', question, `any name except ${reservedQuestions.join(', ')}, which are reserved`)
    }
    if (typeof reply === 'function') continue
    if (typeof reply !== 'object' || reply === null) {
      throw invalid(
        `answer.${question}`,
        reply,
        'a function (db, parameters), or { parameters: schema, answer }',
      )
    }
    const { parameters, answer: own } = reply as Record<string, unknown>
    if (!isStandardSchema(parameters)) {
      throw invalid(
        `answer.${question}.parameters`,
        parameters,
        'a Standard Schema (zod, valibot, arktype …)',
      )
    }
    if (typeof own !== 'function')
      throw invalid(`answer.${question}.answer`, own, 'a function (db, parameters)')
  }
}

function checkSlowAnswers(definition: object): void {
  const { answer = {}, slowAnswers = [] } = definition as { answer?: object; slowAnswers?: unknown }
  if (!Array.isArray(slowAnswers)) throw invalid('slowAnswers', slowAnswers, 'a list of questions')
  const questions = Object.keys(answer)
  for (const [index, question] of slowAnswers.entries())
    if (!questions.includes(question))
      throw invalid(`slowAnswers[${index}]`, question, questions.join(', ') || 'a question in answer')
}

function checkWatchKeys({ answer = {}, watchKeys }: Partial<AnyQuery>): void {
  if (watchKeys === undefined) return
  const { questions, ofEvent } = Object(watchKeys)
  if (typeof ofEvent !== 'function' || isAsync(ofEvent))
    throw invalid('watchKeys.ofEvent', ofEvent, 'a synchronous function (event, { db })')
  const allowed = `the name of a parameter, for any of these questions: ${Object.keys(answer).join(', ')}`
  if (Object(questions) !== questions) throw invalid('watchKeys.questions', questions, allowed)
  for (const [question, name] of Object.entries(questions))
    if (typeof name !== 'string' || !Object.hasOwn(answer, question))
      throw invalid(`watchKeys.questions.${question}`, name, allowed)
}

/** Questions with these names would collide with the HTTP routes that manage a query. */
const reservedQuestions: readonly string[] = ['parked', 'sql', 'rebuild', 'pause', 'resume']

const isStandardSchema = (value: unknown): boolean =>
  (typeof value === 'object' || typeof value === 'function') &&
  value !== null &&
  typeof (value as { readonly '~standard'?: { readonly validate?: unknown } })['~standard']?.validate ===
    'function'

function checkErrorPolicy(definition: object): void {
  const { onError, attempts, afterParked } = definition as Record<string, unknown>
  const isOneOf = (value: unknown, allowed: readonly string[]): boolean =>
    value === undefined || allowed.includes(value as string)
  if (!isOneOf(onError, ['retry', 'park', 'stop'])) throw invalid('onError', onError, 'retry, park, stop')
  const isCount = Number.isSafeInteger(attempts) && (attempts as number) > 0
  if (attempts !== undefined && !(isCount && (attempts as number) <= attemptsMax)) {
    throw invalid('attempts', attempts, `an integer from 1 to ${attemptsMax}`)
  }
  if (!isOneOf(afterParked, ['hold', 'handle'])) throw invalid('afterParked', afterParked, 'hold, handle')
  for (const [field, value] of Object.entries({ attempts, afterParked })) {
    if (value !== undefined && onError !== 'park') throw invalid(field, value, `only with onError: 'park'`)
  }
}

function invalid(field: string, found: unknown, allowed: string): GlynError {
  return invalidField('query', field, found, allowed)
}
