// Answers questions from the read models of this node.

import { checkPositive } from '../../api/check-arguments.ts'
import type { NodeApi } from '../../api/node-api.ts'
import type { SqlApi } from '../../api/queries-api.ts'
import { suggesting } from '../../api/suggest.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import { decodeJson } from '../../core/json.ts'
import type { Positions } from '../../core/position.ts'
import { createTimings, type Timings } from '../../core/timings.ts'
import { parseToken } from '../../core/token.ts'
import { createSqlApi } from './sql-api.ts'
import type { NodeQueries } from './start-queries.ts'
import { createSubscribers, type SubscribersNeeds, subscribersTimeoutMs } from './subscribers.ts'

export interface QueriesApiNeeds extends SubscribersNeeds {
  readonly queries: NodeQueries
  readonly partitions: number
  readonly clock: Clock
  /** Counts a question and how it ends. */
  readonly counts: { question<Answer>(asked: Promise<Answer>): Promise<Answer> }
}

export interface RunningQueriesApi {
  readonly api: Pick<NodeApi, 'query' | 'queryJson' | 'subscribers'>
  /** The part of `node.queries` that is not about dead letters. */
  readonly control: NodeQueries['api'] & SqlApi
  /** The durations of questions, by query and question. */
  readonly timings: Timings
}

export function createQueriesApi(needs: QueriesApiNeeds): RunningQueriesApi {
  const { queries, partitions, clock, counts } = needs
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

  const queryJson: NodeApi['queryJson'] = async (name, question, parameters, { after, ...options } = {}) =>
    await suggesting(
      { UNKNOWN_QUERY: name, UNKNOWN_QUESTION: question },
      timed(
        `${name} ${question}`,
        queries.ask(name, question, parameters, {
          ...options,
          ...(after === undefined ? {} : { after: parseAfter(after, partitions) }),
        }),
      ),
    )

  return {
    api: {
      query: async (...question) => decodeJson(await queryJson(...question)),
      queryJson,
      async subscribers({ timeoutMs = subscribersTimeoutMs } = {}) {
        return await subscribers.list({ timeoutMs: checkPositive('timeoutMs', timeoutMs) })
      },
    },
    control: { ...queries.api, ...createSqlApi(queries.host, token => parseAfter(token, partitions)) },
    timings: questions,
  }
}

/** Throws INVALID_ARGUMENT for a malformed position token, and for one with an unknown partition, which no query would ever reach. */
function parseAfter(token: string, partitions: number): Positions {
  const positions = parseToken(token)
  for (const partition of positions.keys()) {
    if (partition >= 1 && partition <= partitions) continue
    throw new GlynError(
      'INVALID_ARGUMENT',
      `token ${token} names partition ${partition}; allowed: 1 to ${partitions}, the partitions of this cluster`,
    )
  }
  return positions
}
