// Calls the answers of a query on its scratch read model, and records how each call ends.

import { indexesAfter, tokensOf, wholeLiteralAt } from '../../../core/code/source-tokens.ts'
import { hasCode, messageOf } from '../../../core/errors.ts'
import type { AnyQuery } from '../../../readers/query/define-query.ts'
import type { QueryDatabase, QueryParameters } from '../../../readers/query/query.ts'
import { type NormalQuery, questionNamesOf } from '../../../readers/query/query-declaration.ts'
import { answerQuestion } from '../../../readers/query/thread/answers/answer-question.ts'
import { uncompiledSql } from '../../../readers/query/thread/guards/share-connection.ts'
import type { ReadModel } from '../../../readers/query/thread/read-model/read-model.ts'
import { isRecord, ownPart } from '../aggregates/state-difference.ts'
import type { CheckContext } from '../context.ts'

export interface Question {
  readonly question: string
  /** The number of the example, from 1. Null for a call without parameters. */
  readonly example: number | null
  readonly parameters: QueryParameters
}

export interface AnswerCall extends Question {
  /** The error of the schema, if it refuses the parameters. */
  readonly refusal: unknown
  /** Null if the answer returned. `sql` is set if the error is that of a statement that does not compile. */
  readonly failure: { readonly error: unknown; readonly sql: string | null } | null
  /** Whether the answer looked at its parameters, so that it may have failed for lack of one. */
  readonly readsParameters: boolean
  readonly hasSchema: boolean
  /** Whether the answer returned a promise, so that it may depend on another service. */
  readonly isAsync: boolean
  /** SQLite's message for the first statement in the answer's source that does not compile, even if the call did not reach it. */
  readonly compileError: string | null
}

export const isExampleList = (value: unknown): value is readonly QueryParameters[] =>
  Array.isArray(value) && value.every(isRecord)

/** Returns one call for each example, and one without parameters for each question that has no examples. */
export const questionsOf = ({ questions, definition }: NormalQuery): readonly Question[] =>
  questions.flatMap(({ question }): readonly Question[] => {
    const examples = isRecord(definition?.examples) ? ownPart(definition.examples, question) : undefined
    return isExampleList(examples) && examples.length > 0
      ? examples.map((parameters, index) => ({ question, example: index + 1, parameters }))
      : [{ question, example: null, parameters: {} }]
  })

interface Built {
  readonly query: NormalQuery
  readonly model: ReadModel
}

/** Leaves out the questions that the query does not have. */
export async function callAnswers(
  context: CheckContext,
  built: Built,
  questions: readonly Question[],
): Promise<readonly AnswerCall[]> {
  const calls: AnswerCall[] = []
  for (const one of questions.filter(({ question }) => questionNamesOf(built.query).includes(question))) {
    context.onProgress(`asking ${built.query.name}`, calls.length, questions.length)
    calls.push(await callAnswer(context, built, one))
  }
  return calls
}

async function callAnswer(
  { code }: CheckContext,
  { query, model }: Built,
  asked: Question,
): Promise<AnswerCall> {
  const { question } = asked
  const { db } = model
  const found = query.definition?.answer?.[question]
  const own = (typeof found === 'function' ? found : found?.answer) as (...input: unknown[]) => unknown
  const seen = { isCalled: false, readsParameters: false, isAsync: false }

  function answer(_db: QueryDatabase, parameters: unknown): unknown {
    seen.isCalled = true
    const onRead = (): void => {
      seen.readsParameters = true
    }
    const watched =
      asked.example === null && isRecord(parameters) ? watchReads(parameters, onRead) : parameters
    const result = own.call(found, db, watched)
    seen.isAsync = result instanceof Promise
    return result
  }

  const guarded = withDeadline(code, model)
  /** Asks as a node does. Without a schema, the answer receives the parameters as they are. */
  const ask = (schema: object | undefined) => {
    const answers = { [question]: schema === undefined ? answer : { parameters: schema, answer } }
    const definition = { answer: answers } as AnyQuery
    return code.attempt(() =>
      answerQuestion(
        { query: { name: query.name, definition }, model: () => guarded },
        { question, parameters: JSON.parse(JSON.stringify(asked.parameters)) },
      ),
    )
  }

  try {
    let failed = await ask(typeof found === 'function' ? undefined : found?.parameters)
    const refusal = !seen.isCalled && hasCode(failed?.error, 'INVALID_ARGUMENT') ? failed.error : undefined
    // Even without its parameters, an answer usually gets far enough to compile its SQL.
    if (refusal !== undefined) failed = asked.example === null ? await ask(undefined) : null
    const failure = failed && { error: failed.error, sql: uncompiledSql.get(Object(failed.error)) ?? null }
    const { readsParameters, isAsync } = seen
    return {
      ...asked,
      refusal,
      failure,
      readsParameters,
      isAsync,
      hasSchema: typeof found !== 'function',
      compileError: compileLiterals(db, String(own)),
    }
  } finally {
    // An answer that was interrupted, or that left an iterator open, must not fail the next one.
    db.unsafeMode(true)
    if (db.inTransaction) model.own.exec('rollback')
  }
}

/** Returns the read model with a deadline for each answer. */
export const withDeadline = (code: CheckContext['code'], model: ReadModel): ReadModel => ({
  ...model,
  readOnly<Result>(action: () => Result): Result {
    let result: Result | undefined
    code.run(() => {
      result = model.readOnly(action)
    })
    return result as Result
  },
})

function watchReads(parameters: object, onRead: () => void): object {
  const traps = (['get', 'has', 'ownKeys', 'getOwnPropertyDescriptor'] as const).map(trap => [
    trap,
    (...input: unknown[]): unknown => {
      onRead()
      return Reflect.apply(Reflect[trap], undefined, input)
    },
  ])
  return new Proxy(parameters, Object.fromEntries(traps))
}

/** Compiles the argument of each `prepare` that is a string without escapes. */
function compileLiterals(db: QueryDatabase, source: string): string | null {
  const tokens = tokensOf(source)
  for (const index of indexesAfter(tokens, '.', 'prepare', '(')) {
    const sql = wholeLiteralAt(tokens, index)
    if (sql === undefined || sql.includes('\\')) continue
    try {
      db.prepare(sql)
    } catch (error) {
      return messageOf(error)
    }
  }
  return null
}
