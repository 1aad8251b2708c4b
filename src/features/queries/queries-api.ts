// Answers questions from the read models of this node.

import type { WrittenOption } from '../../api/commands/own-writes.ts'
import { callTimeoutMs } from '../../api/glyn-node.ts'
import { checkPositive } from '../../api/input/check-arguments.ts'
import { suggesting } from '../../api/input/suggest.ts'
import type { NodeApi } from '../../api/node-api.ts'
import type { SqlApi } from '../../api/readers/queries-api.ts'
import { decodeJson } from '../../core/json/json.ts'
import { createTimings, type Timings } from '../../core/meters/timings.ts'
import { createResolveAfter, type ResolveAfter, type ResolveAfterNeeds } from './resolve-after.ts'
import { type ResolveWrittenNeeds, resolveWritten, withToken } from './resolve-written.ts'
import { createSqlApi } from './sql-api.ts'
import type { NodeQueries } from './start-queries.ts'
import { createSubscribers, type SubscribersNeeds, subscribersTimeoutMs } from './subscribers.ts'

export interface QueriesApiNeeds
  extends SubscribersNeeds,
    ResolveAfterNeeds,
    Omit<ResolveWrittenNeeds, 'feed'> {
  readonly queries: NodeQueries
  /** Counts a question and how it ends. */
  readonly counts: { question<Answer>(asked: Promise<Answer>): Promise<Answer> }
}

export interface RunningQueriesApi {
  readonly api: Pick<NodeApi, 'query' | 'queryJson' | 'subscribers'>
  /** The part of `node.queries` that is not about dead letters. */
  readonly control: NodeQueries['api'] & SqlApi
  /** The durations of questions, by query and question. */
  readonly timings: Timings
  readonly resolveAfter: ResolveAfter
}

export function createQueriesApi(needs: QueriesApiNeeds): RunningQueriesApi {
  const { queries, clock, counts } = needs
  const resolveAfter = createResolveAfter(needs)
  const subscribers = createSubscribers(needs)
  const questions = createTimings()
  async function timed<Answer>(name: string, asked: Promise<Answer>): Promise<Answer> {
    const startedMs = clock.now()
    let end: 'done' | 'failed' = 'failed'
    try {
      const answer = await counts.question(asked)
      end = 'done'
      return answer
    } finally {
      questions.add(name, clock.now() - startedMs, end)
    }
  }

  const ask: NodeApi['queryJson'] = async (name, question, parameters, { after, ...given } = {}) => {
    const options = { ...given, written: resolveWritten(needs, (given as WrittenOption).written) }
    if (after === undefined) return await queries.ask(name, question, parameters, options)
    const timeoutMs = checkPositive('timeoutMs', options.timeoutMs ?? callTimeoutMs)
    const resolved = await resolveAfter(after, { timeoutMs, signal: options.signal })
    const written = withToken(options.written, after, resolved.after)
    return await queries.ask(name, question, parameters, { ...options, ...resolved, written, timeoutMs })
  }

  const queryJson: NodeApi['queryJson'] = async (name, question, parameters = {}, options) =>
    await suggesting(
      { UNKNOWN_QUERY: name, UNKNOWN_QUESTION: question },
      timed(`${name} ${question}`, ask(name, question, parameters, options)),
    )

  return {
    api: {
      query: async (...question) => decodeJson(await queryJson(...question)),
      queryJson,
      async subscribers({ timeoutMs = subscribersTimeoutMs } = {}) {
        return await subscribers.list({ timeoutMs: checkPositive('timeoutMs', timeoutMs) })
      },
    },
    control: { ...queries.api, ...createSqlApi(queries, resolveAfter, needs) },
    timings: questions,
    resolveAfter,
  }
}
