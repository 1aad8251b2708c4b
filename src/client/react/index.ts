/**
 * `glyn-node/react`: hooks for live answers and commands, on a client of `glyn-node/client`. See docs/connect/browsers.md.
 *
 * @module react
 */
import { useCallback, useMemo, useSyncExternalStore } from 'react'
import type { ExecuteOptions } from '../../api/node-api.ts'
import type { AnyAggregate } from '../../core/aggregate.ts'
import type { CommandOf, OutcomeOf } from '../../core/aggregate-types.ts'
import type { Command } from '../../core/command.ts'
import type { Outcome, Rejected } from '../../core/outcome.ts'
import type { AnyQuery } from '../../readers/query/define-query.ts'
import type { AnswerOf, ParametersOf, QuestionOf } from '../../readers/query/query-types.ts'
import { nameOf, typeOf } from '../call-arguments.ts'
import type { FetchClient } from '../fetch/create-client.ts'
import { type AnswerState, answerStoreOf, keyOf, loading } from './answer-store.ts'
import { type CommandState, createCommandStore, idle } from './command-store.ts'

export type { AnswerState, CommandState }

/**
 * Returns the live answer to a question, and renders again when it changes. With `null` as parameters, and during server
 * rendering, nothing is watched and `answer` is undefined. Keep `client` the same between renders.
 */
export function useAnswer<Definition extends AnyQuery, Question extends QuestionOf<Definition>>(
  client: FetchClient,
  query: Definition,
  question: Question,
  parameters: ParametersOf<Definition, Question> | null,
): AnswerState<AnswerOf<Definition, Question>>
/** The same, by the name of the query. */
export function useAnswer(
  client: FetchClient,
  query: string,
  question: string,
  parameters: Readonly<Record<string, unknown>> | null,
): AnswerState<unknown>
export function useAnswer(
  client: FetchClient,
  query: AnyQuery | string,
  question: string,
  parameters: object | null,
): AnswerState<unknown> {
  const store = answerStoreOf(client)
  const key = parameters === null ? null : keyOf(nameOf(query), question, parameters)
  const subscribe = useCallback(
    (listener: () => void) => (key === null ? () => {} : store.subscribe(key, listener)),
    [store, key],
  )
  return useSyncExternalStore(
    subscribe,
    () => (key === null ? loading : store.stateOf(key)),
    () => loading,
  )
}

/** What {@link useCommand} returns. */
export interface CommandSender<Sent = Command, Result extends Outcome = Outcome>
  extends CommandState<Extract<Result, Rejected>> {
  /**
   * Sends a command, and resolves with its outcome once the answers on the page include it. It never rejects: after a failure
   * it resolves with undefined, and `error` is set.
   */
  readonly send: (command: Sent, options?: ExecuteOptions) => Promise<Result | undefined>
}

/** Sends commands to one aggregate. The state starts afresh for another aggregate, client or user. */
export function useCommand<Definition extends AnyAggregate>(
  client: FetchClient,
  aggregate: Definition,
  id: string,
): CommandSender<CommandOf<Definition>, OutcomeOf<Definition>>
/** The same, by the name of the aggregate type. */
export function useCommand(client: FetchClient, type: string, id: string): CommandSender
export function useCommand(client: FetchClient, aggregate: AnyAggregate | string, id: string): CommandSender {
  const type = typeOf(aggregate)
  const store = useMemo(() => createCommandStore(client, type, id), [client, type, id])
  return { ...useSyncExternalStore(store.subscribe, store.state, () => idle), send: store.send }
}
