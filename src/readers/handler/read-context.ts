// `load` and `query` in the context of handlers and activities. Each read is plain data, so that it can leave a thread.

import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import type { StateOf } from '../../core/aggregate/aggregate-types.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { checkOptionNames } from '../../core/code/unknown-fields.ts'
import type { Position } from '../../core/history/position.ts'
import type { AnyQuery } from '../query/define-query.ts'
import type { AnswerOf, ParametersOf, QuestionOf } from '../query/query-types.ts'

/** The reads that a handler or an activity can make during a call. A read that fails should fail the call, which is then retried. */
export interface ReadContext {
  /**
   * Loads the current state of an aggregate from its leader. In an activity, it includes the commands that resulted from
   * the earlier events of the event's aggregate.
   */
  load<Target extends AnyAggregate | string>(
    this: void,
    aggregate: Target,
    id: string,
  ): Promise<{
    readonly aggregate: AggregateKey
    /** The sequence of the last event, or 0 if the aggregate has none. */
    readonly sequence: number
    readonly state: Target extends AnyAggregate ? StateOf<Target> : unknown
    readonly position: Position
  }>
  /**
   * Asks a query on this node, once it has processed everything that was committed before. Throws QUERY_FAILED while the
   * read model has parked entries, because the answer might lack their rows.
   */
  query<
    Target extends AnyQuery | string,
    Question extends Target extends AnyQuery ? QuestionOf<Target> : string,
  >(
    this: void,
    query: Target,
    question: Question,
    parameters: Target extends AnyQuery
      ? ParametersOf<Target, Question & QuestionOf<Target>>
      : Readonly<Record<string, unknown>>,
  ): Promise<Target extends AnyQuery ? AnswerOf<Target, Question & QuestionOf<Target>> : unknown>
}

export type ReadRequest =
  // An activity's `forget` reaches the node in the same way as its reads.
  | { readonly type: 'forget'; readonly subject: string }
  | { readonly type: 'load'; readonly aggregate: AggregateKey }
  | {
      readonly type: 'query'
      readonly name: string
      readonly question: string
      readonly parameters: Readonly<Record<string, unknown>>
    }

/**
 * Receives the keys of the personal data in a loaded state, before the code gets that state. If it resolves with false, one
 * of those people is forgotten, and the state is loaded again.
 */
export type OnLoad = (keys: readonly string[]) => Promise<boolean>

/** Answers a read. Throws what `loadAggregate` and `query` of a node throw. */
export type Read = (request: ReadRequest, onLoad?: OnLoad) => Promise<unknown>

/** Invalid arguments pass through, so that the node's own validation reports them. */
export function readContextOf(read: Read): ReadContext {
  const context = {
    load: async (aggregate: AnyAggregate | string, id: string, guessed?: unknown) => {
      checkOptionNames('load', guessed, {})
      return await read({
        type: 'load',
        aggregate: { type: typeof aggregate === 'string' ? aggregate : aggregate?.type, id },
      })
    },
    query: async (query: AnyQuery | string, question: string, parameters = {}, guessed?: unknown) => {
      checkOptionNames('query', guessed, {})
      return await read({
        type: 'query',
        name: typeof query === 'string' ? query : query?.name,
        question,
        parameters,
      })
    },
  }
  // The types of definitions exist only at compile time.
  return context as ReadContext
}
