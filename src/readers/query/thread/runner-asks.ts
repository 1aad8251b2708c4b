// Serves the requests that a runner receives: questions for the plugin, and operations on dead letters.

import { isOfVisitor } from '../../../core/access/fixed-parameters.ts'
import type { AggregateKey } from '../../../core/aggregate/command.ts'
import { GlynError, hasCode, isGlynError, toErrorBody } from '../../../core/errors.ts'
import { locatedMessage } from '../../../core/failures/located-message.ts'
import type { Position } from '../../../core/history/position.ts'
import { encodeJson } from '../../../core/json/json.ts'
import { toErrorText } from '../../../plugin/error-text.ts'
import { reportToPreload } from '../../../plugin/thread-preload.ts'
import { type NormalQuery, questionNamesOf } from '../query-declaration.ts'
import type { AnswerCall, FromRunner, ToRunner } from '../runner-messages.ts'
import { unknownQuestion } from '../unknown-question.ts'
import { answerQuestion } from './answers/answer-question.ts'
import { answerWatches, type WatchSlice } from './answers/answer-watches.ts'
import { createSizeGuard } from './answers/size-guard.ts'
import type { DestroyedKeys, KeyQuestion } from './destroyed-keys.ts'
import {
  createParkedOperations,
  type ParkedOperations,
  type ParkedOperationsInit,
  type ParkedSelection,
} from './parked-operations.ts'
import type { ReadModel } from './read-model/read-model.ts'
import { syncReadModel } from './read-model/read-model-files.ts'
import type { RunnerModel, VerificationResult } from './runner-model.ts'

export type AskMessage = Extract<ToRunner, { type: 'ask' }>
type Reply = Extract<FromRunner, { type: 'answer' | 'answer-failed' }>

type Json = Extract<FromRunner, { type: 'answer' }>['json']

export interface RunnerAsksInit
  extends Pick<ParkedOperationsInit, 'readAt'>,
    Pick<RunnerModel, 'recordVerification'> {
  readonly query: NormalQuery
  /** Larger answers are rejected here, before they reach another thread. */
  readonly answerBytesMax: number
  /** Returns undefined if the read model is closed. */
  model(): ReadModel | undefined
  /** Like `model`, but no transaction is open. */
  committedModel(): ReadModel | undefined
  /**
   * Reports the start of a call into the plugin for this request, or for no request if null. Returns a function that
   * reports the end. `question` names the answer that is to blame if the call hangs or crashes.
   */
  begin(ask: number | null, question?: string): () => void
  soon(action: () => void): void
  now(): number
  /** ISO 8601. */
  time(): string
  /** Called when the parked counts may have changed. */
  changed(): void
  readonly destroyed: Pick<DestroyedKeys, 'answer'>
  /** Reopens the read model if this error has made it unusable. */
  repair(error: unknown): void
}

export interface RunnerAsks {
  /** Never rejects: a failure is returned as a reply. */
  reply(message: AskMessage): Promise<Reply>
  /** Handles the dead letters that were about to be handled when the query stopped. Never rejects. */
  resume(): Promise<void>
}

/** Other codes describe the request, such as invalid parameters or something that it names and that does not exist. */
const isFaultOfAnswer = (error: unknown): boolean =>
  !isGlynError(error) || hasCode(error, 'QUERY_FAILED', 'INTERNAL')

/** Returns the call to report for this error, if there is one. */
export function failedCalls(
  { definition }: NormalQuery,
  { question, parameters }: Pick<AskMessage, 'question' | 'parameters'>,
  error: unknown,
): AnswerCall[] {
  if (!isFaultOfAnswer(error)) return []
  const text = toErrorText(error)
  const isException = !isGlynError(error) && text.fault === undefined
  const isUnchecked =
    typeof definition?.answer?.[question] === 'function' && isOfVisitor(JSON.parse(parameters))
  return [[question, isException && isUnchecked ? { ...text, isOfVisitor: true } : text]]
}

/** Returns the error for the caller of a request. */
export function explainFailure(
  name: string,
  { kind, question }: Pick<AskMessage, 'kind' | 'question'>,
  error: unknown,
): GlynError {
  if (isGlynError(error)) return error
  reportToPreload(error)
  const why = locatedMessage(error)
  const what = ['question', 'watch', 'image', 'verified', 'keys', 'erased-keys', 'sync'].includes(kind)
    ? question
    : `${kind} of parked entries`
  return new GlynError('QUERY_FAILED', `query ${name}: ${what} threw: ${why}`)
}

export function createRunnerAsks(init: RunnerAsksInit): RunnerAsks {
  const { query } = init
  const withinSize = createSizeGuard(query.name, init.answerBytesMax)

  const opened = (): ReadModel => {
    const model = init.committedModel()
    if (model?.db.open === true) return model
    throw new GlynError('SHUTTING_DOWN', `query ${query.name} is closed`)
  }

  const operations = (ask: number | null): ParkedOperations =>
    createParkedOperations({
      query,
      opened,
      readAt: init.readAt,
      guard(action) {
        const end = init.begin(ask)
        try {
          return action()
        } finally {
          end()
        }
      },
      pause: () => new Promise(resolve => init.soon(resolve)),
      time: init.time,
      changed: init.changed,
    })

  const answer = async (message: AskMessage, calls: AnswerCall[]): Promise<Json> => {
    const { id, kind, question, parameters: text } = message
    const parameters: unknown = JSON.parse(text)
    switch (kind) {
      case 'question': {
        const end = init.begin(id, question)
        try {
          const json = await withinSize(message, () =>
            answerQuestion({ query, model: init.model }, { question, parameters }),
          )
          calls.push([question, null])
          return json
        } catch (error) {
          calls.push(...failedCalls(query, message, error))
          throw error
        } finally {
          end()
        }
      }
      case 'watch':
        return await answerSlice(id, parameters as WatchSlice, calls)
      // The runner commits when it receives these requests.
      case 'seen':
      case 'commit':
        return encodeJson(null)
      case 'parked':
        return encodeJson(operations(id).list((parameters as { readonly limit: number }).limit))
      case 'parked-aggregates':
        return encodeJson(
          operations(id).aggregates((parameters as { readonly among?: AggregateKey[] }).among),
        )
      case 'parked-positions': {
        const { among } = parameters as { readonly among: readonly Position[] }
        return encodeJson(among.filter(position => opened().parked.find(position) !== undefined))
      }
      case 'retry':
      case 'drop':
        return encodeJson(await operations(id)[kind](parameters as ParkedSelection))
      case 'keys':
        return encodeJson(init.destroyed.answer(opened(), parameters as KeyQuestion))
      case 'erased-keys':
        return encodeJson([...opened().rebuildReasons.erasedKeys])
      case 'sync':
        syncReadModel(opened().own)
        return encodeJson(null)
      case 'image':
        return new Uint8Array(opened().own.serialize())
      case 'verified':
        init.recordVerification(opened(), parameters as VerificationResult)
        return encodeJson(null)
    }
  }

  const declared = questionNamesOf(query)
  const answerSlice = async (id: number, slice: WatchSlice, calls: AnswerCall[]): Promise<Json> => {
    const questions = slice.questions.map(([question]) => question)
    // After a crash, the host repeats each question of the slice alone.
    const end = init.begin(
      id,
      questions.length === 1 ? declared.find(known => known === questions[0]) : undefined,
    )
    try {
      const reply = await answerWatches(
        {
          ...init,
          name: query.name,
          watchKeys: query.definition?.watchKeys,
          answer(question, parameters, onChecked) {
            if (!declared.includes(question)) throw unknownQuestion(query.name, question, declared)
            return answerQuestion({ query, model: init.model }, { question, parameters }, onChecked)
          },
          onError(question, error, parameters) {
            init.repair(error)
            calls.push(...failedCalls(query, { question, parameters }, error))
            return explainFailure(query.name, { kind: 'question', question }, error)
          },
        },
        slice,
      )
      for (const [index, question] of questions.entries()) {
        const result = reply.results[index]
        if (result === null || (result !== undefined && 'json' in result)) calls.push([question, null])
      }
      return encodeJson(reply)
    } finally {
      end()
    }
  }

  return {
    async reply(message) {
      const { id } = message
      const calls: AnswerCall[] = []
      try {
        return { type: 'answer', id, json: await answer(message, calls), calls }
      } catch (error) {
        init.repair(error)
        return {
          type: 'answer-failed',
          id,
          error: toErrorBody(explainFailure(query.name, message, error)),
          calls,
        }
      }
    },
    async resume() {
      try {
        await operations(null).resume()
      } catch (error) {
        init.repair(error)
      }
    },
  }
}
