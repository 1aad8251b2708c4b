// Answers questions in the process for slow answers, from a read model that the query's thread writes.
import { toErrorBody } from '../../../core/errors.ts'
import type { NormalQuery } from '../query-declaration.ts'
import type { FromRunner, ToRunner } from '../runner-messages.ts'
import { answerQuestion } from '../thread/answers/answer-question.ts'
import { createSizeGuard } from '../thread/answers/size-guard.ts'
import { readMark } from '../thread/read-model/building-mark.ts'
import { isDamage } from '../thread/read-model/read-model.ts'
import { type AskMessage, explainFailure, failedCalls } from '../thread/runner-asks.ts'
import { openForReading } from './open-for-reading.ts'

/** The host sends one question at a time. Never rejects: a failure is returned as a reply. */
export type AnswerReader = (message: AskMessage) => Promise<FromRunner>

/** Throws if the read model does not open, or the query's `init` throws or needs the result of a write. */
export function openAnswerReader(
  query: NormalQuery,
  { path, cacheBytes, answerBytesMax }: Extract<ToRunner, { type: 'open-reader' }>,
): AnswerReader {
  let isAnswering = false
  const model = openForReading(path, () => isAnswering)
  model.own.pragma(`cache_size = -${Math.ceil(cacheBytes / 1024)}`)
  query.definition?.init?.(model.db)
  const refusal = model.takeRefusal()
  if (refusal !== undefined) throw refusal
  const withinSize = createSizeGuard(query.name, answerBytesMax)

  return async message => {
    const { id, question } = message
    isAnswering = true
    try {
      // Only the query's thread knows whether the mark still applies, and only it can replace a damaged file.
      if (readMark(model.own) !== null) return { type: 'answer-deferred', id }
      const parameters: unknown = JSON.parse(message.parameters)
      const json = await withinSize(message, () =>
        answerQuestion({ query, model: () => model }, { question, parameters }),
      )
      if (model.takeRefusal()) return { type: 'answer-deferred', id }
      return { type: 'answer', id, json, calls: [[question, null]] }
    } catch (error) {
      if (model.takeRefusal() || isDamage(error)) return { type: 'answer-deferred', id }
      const calls = failedCalls(query, message, error)
      const body = toErrorBody(explainFailure(query.name, message, error))
      return { type: 'answer-failed', id, error: body, calls }
    } finally {
      isAnswering = false
    }
  }
}
