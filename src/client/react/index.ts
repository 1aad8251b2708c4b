/**
 * `glyn-node/react`: hooks for live answers and commands, on a client of `glyn-node/client`. See docs/connect/browsers.md.
 *
 * @module react
 */
import { useCallback, useEffect, useLayoutEffect, useMemo, useReducer, useSyncExternalStore } from 'react'
import type { ExecuteOptions } from '../../api/node-api.ts'
import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import type { CommandOf, OutcomeOf } from '../../core/aggregate/aggregate-types.ts'
import type { Command } from '../../core/aggregate/command.ts'
import type { Outcome, Rejected } from '../../core/aggregate/outcome.ts'
import { GlynError } from '../../core/errors.ts'
import type { AnyQuery } from '../../readers/query/define-query.ts'
import type { AnswerOf, ParametersOf, QuestionOf } from '../../readers/query/query-types.ts'
import { checkNames, nameOf, typeOf } from '../call-arguments.ts'
import type { FetchClient } from '../fetch/create-client.ts'
import { type AnswerState, answerStoreOf, keyOf, loading } from './answer-store.ts'
import { createAnswerView } from './answer-view.ts'
import { type CommandState, createCommandStore, idle, type NewAggregate } from './command-store.ts'
import { isRenderedByOtherReact } from './other-renderer.ts'

export type { AnswerState, CommandState, NewAggregate }

/** Options of {@link useAnswer}. */
export interface AnswerOptions {
  /**
   * Keeps the previous answer while new parameters load, and marks it with `isPrevious`. A refusal, a change of user and
   * `null` as parameters drop it. Defaults to false.
   */
  readonly keepPrevious?: boolean
}

/** React 18 warns about layout effects during server rendering. */
const useBeforePaint = 'window' in globalThis ? useLayoutEffect : useEffect

/** A hidden component misses the updates of its store. When React shows it again, it must not paint its old state. */
function useStore<State>(
  subscribe: (listener: () => void) => () => void,
  read: () => State,
  onServer: State,
): State {
  const state = useSyncExternalStore(subscribe, read, () => onServer)
  const [, renderAgain] = useReducer((renders: number) => renders + 1, 0)
  useBeforePaint(() => {
    if (read() !== state) renderAgain()
  })
  return state
}

/**
 * Returns the live answer to a question, and renders again when it changes. With `null` as parameters, and during server
 * rendering, nothing is watched and `answer` is undefined. Keep `client` the same between renders.
 */
export function useAnswer<Definition extends AnyQuery, Question extends QuestionOf<Definition>>(
  client: FetchClient,
  query: Definition,
  question: Question,
  parameters: ParametersOf<Definition, Question> | null,
  options?: AnswerOptions,
): AnswerState<AnswerOf<Definition, Question>>
/** The same, by the name of the query. */
export function useAnswer(
  client: FetchClient,
  query: string,
  question: string,
  parameters: Readonly<Record<string, unknown>> | null,
  options?: AnswerOptions,
): AnswerState<unknown>
export function useAnswer(
  client: FetchClient,
  query: AnyQuery | string,
  question: string,
  parameters: object | null,
  options: AnswerOptions = {},
): AnswerState<unknown> {
  checkNames('useAnswer', options, 'keepPrevious')
  const { keepPrevious = false } = options
  const name = nameOf(query)
  if (isRenderedByOtherReact()) return loading
  const store = answerStoreOf(client)
  const view = useMemo(() => createAnswerView(store, `${name}.${question}`), [store, name, question])
  const key = parameters === null ? null : keyOf(name, question, parameters)
  const subscribe = useCallback(
    (listener: () => void) => (key === null ? () => {} : store.subscribe(key, listener)),
    [store, key],
  )
  const read = useMemo(() => view.reader(key, keepPrevious), [view, key, keepPrevious])
  useBeforePaint(() => view.rendered(key, read()))
  return useStore(subscribe, read, loading)
}

/** The state of {@link useCommand}, and its `send`. */
export interface CommandSender<Sent = Command, Result extends Outcome = Outcome>
  extends CommandState<Extract<Result, Rejected>> {
  /**
   * Sends a command, and resolves with its outcome once the answers on the page include it. After a lost response it also
   * waits for the automatic retries. It never rejects: after a failure it resolves with undefined, and `error` is set.
   */
  readonly send: (command: Sent, options?: ExecuteOptions) => Promise<Result | undefined>
}

/** The types of the commands for which the default data, `{}`, is valid. */
export type TypeWithoutData<Sent> = Sent extends Command
  ? Record<never, never> extends Sent['data']
    ? Sent['type']
    : never
  : never

/** What {@link useCommand} returns. */
export interface RetryingSender<Sent = Command, Result extends Outcome = Outcome>
  extends CommandSender<Sent, Result> {
  /**
   * True if a command may or may not have taken effect. The hook then retries it automatically, and sending the identical command
   * counts as `retry`. Both end when the client sends another command to the aggregate.
   */
  readonly isOutcomeUnknown: boolean
  /** Sends that command again under its first id, so that it takes effect once. Without one, it resolves with undefined. */
  readonly retry: () => Promise<Result | undefined>
  /** Clears the state, so that the next `send` is a new command. It ends the automatic retries, but cancels no command. */
  readonly reset: () => void
}

/**
 * Sends commands to one aggregate, in the order of the calls. With `{ idPrefix }` as the id, each new command goes to a new
 * aggregate. The state starts afresh for another aggregate, client or user.
 */
export function useCommand<Definition extends AnyAggregate>(
  client: FetchClient,
  aggregate: Definition,
  id: string | NewAggregate,
): RetryingSender<
  | CommandOf<Definition>
  | { readonly type: TypeWithoutData<CommandOf<Definition>>; readonly data?: undefined },
  OutcomeOf<Definition>
>
/** The same, by the name of the aggregate type. */
export function useCommand(
  client: FetchClient,
  type: string,
  id: string | NewAggregate,
): RetryingSender<{ readonly type: string; readonly data?: unknown }>
export function useCommand(
  client: FetchClient,
  aggregate: AnyAggregate | string,
  id: string | NewAggregate,
): RetryingSender<never> {
  const type = typeOf(aggregate)
  const isNew = typeof id === 'object' && id !== null
  const text = isNew ? id.idPrefix : id
  if (isNew && typeof text !== 'string')
    throw new GlynError(
      'INVALID_ARGUMENT',
      "useCommand needs an id, or a prefix for new ids, such as { idPrefix: 'acme/' }",
    )
  const createStore = () => createCommandStore(client, type, isNew ? { idPrefix: text } : text)
  const store = isRenderedByOtherReact() ? createStore() : useMemo(createStore, [client, type, isNew, text])
  const { subscribe, state, send, retry, reset } = store
  return { ...(isRenderedByOtherReact() ? idle : useStore(subscribe, state, idle)), send, retry, reset }
}
