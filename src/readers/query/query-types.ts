// Type helpers that extract the questions, parameters and answers of a query.
import type { StandardSchemaV1 } from '@standard-schema/spec'
import type { AnyQuery } from './define-query.ts'
import type { AnswerWithSchema, QueryDatabase, QueryParameters } from './query.ts'

type AnswersOf<Definition extends AnyQuery> = NonNullable<Definition['answer']>

/** The questions that a query answers: `QuestionOf<typeof balance>`. */
export type QuestionOf<Definition extends AnyQuery> = keyof AnswersOf<Definition> & string

/** The parameters of a question. */
export type ParametersOf<
  Definition extends AnyQuery,
  Question extends QuestionOf<Definition>,
> = AnswersOf<Definition>[Question] extends infer Found
  ? Found extends { readonly parameters: infer Schema extends StandardSchemaV1 }
    ? Known<StandardSchemaV1.InferInput<Schema>>
    : Found extends (db: QueryDatabase, parameters: infer Parameters) => unknown
      ? Known<Parameters>
      : never
  : never

/** A question without parameters, or with untyped ones, accepts any parameters. */
type Known<Parameters> = unknown extends Parameters
  ? QueryParameters
  : [Parameters] extends [never]
    ? QueryParameters
    : Parameters

/** The answer to a question, after a round trip through JSON. */
export type AnswerOf<
  Definition extends AnyQuery,
  Question extends QuestionOf<Definition>,
> = AnswersOf<Definition>[Question] extends infer Found
  ? Found extends AnswerWithSchema<infer _Schema, infer Result>
    ? JsonOf<Awaited<Result>>
    : Found extends (db: QueryDatabase, parameters: never) => infer Result
      ? JsonOf<Awaited<Result>>
      : never
  : never

/**
 * The type of a value after a round trip through JSON: dates become strings, a top-level `undefined` becomes null, and
 * function fields disappear.
 */
export type JsonOf<Value> = unknown extends Value ? unknown : Value extends undefined ? null : Field<Value>

type Field<Value> = unknown extends Value
  ? unknown
  : Value extends string | number | boolean | null
    ? Value
    : Value extends { toJSON(): infer Json }
      ? Json
      : Value extends readonly unknown[]
        ? { [Index in keyof Value]: JsonOf<Value[Index]> }
        : Value extends bigint | symbol | ((...parameters: never) => unknown)
          ? never
          : Value extends object
            ? {
                [Name in keyof Value as Value[Name] extends (...parameters: never) => unknown
                  ? never
                  : Name]: Field<Value[Name]>
              }
            : Value
