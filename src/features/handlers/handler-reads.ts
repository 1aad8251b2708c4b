// Answers `load` and `query` for the code of handlers and activities, and `forget` for activities.
import type { CommandPath } from '../../aggregates/command-path.ts'
import { createLeaderReads } from '../../aggregates/leader-reads.ts'
import { callTimeoutMs } from '../../api/glyn-node.ts'
import { suggesting } from '../../api/input/suggest.ts'
import type { NodeApi } from '../../api/node-api.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { checkAggregateKey } from '../../core/aggregate/names.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import { parseToken } from '../../core/history/token.ts'
import { decodeJson, encodeJson } from '../../core/json/json.ts'
import type { OnLoad, Read } from '../../readers/handler/read-context.ts'
import type { QueryHost } from '../../readers/query/query-host.ts'
import { pause, sharingNext, withDeadline } from '../../time/waiting.ts'
import type { PlacedQueries } from '../placed-queries/index.ts'

const reloadDelayMs = 50

export interface HandlerReadsNeeds extends CommandPath {
  readonly clock: Clock
  readonly queries: {
    readonly host: Pick<QueryHost, 'ask'>
    readonly placed: Pick<PlacedQueries, 'method' | 'isPlaced'>
  }
  readonly node: Pick<NodeApi, 'query' | 'heads' | 'forget'> & {
    readonly queries: Pick<NodeApi['queries'], 'parked'>
  }
}

interface Question {
  readonly question: string
  readonly parameters: Readonly<Record<string, unknown>>
  readonly after: string
}

export function createHandlerReads(needs: HandlerReadsNeeds): Read {
  const { clock, node, queries, router, host, remote, partitionOf } = needs
  const reads = createLeaderReads({ router, host: () => host, remote, partitionOf })
  // Concurrent calls share one request to the leaders.
  const heads = sharingNext(() => withDeadline(clock, callTimeoutMs, signal => node.heads({ signal })))

  /** The check follows the answer, because the query may park an entry while it catches up. */
  async function unlessParked(name: string, answer: unknown): Promise<unknown> {
    const { entries } = await node.queries.parked(name, { limit: 1 })
    if (entries.length === 0) return answer
    throw new GlynError(
      'QUERY_FAILED',
      `query ${name} has parked entries, so its answer may be incomplete; see glyn-node queries parked ${name}, then retry or drop them`,
    )
  }

  // Each copy parks entries on its own, so the answer and the check must come from the same one.
  const askCopy = queries.placed.method<Question>(
    'queries.ask-unless-parked',
    'closed-in-outage',
    async (name, { question, parameters, after }, call) => {
      const answer = await queries.host.ask(name, question, parameters, { ...call, after: parseToken(after) })
      return encodeJson(await unlessParked(name, answer))
    },
  )

  /** The check for misspelt subjects is skipped, because a person may have stored nothing yet. */
  async function forget(subject: string): Promise<void> {
    const { complete, members, keyCopy, readModels, unencrypted } = await node.forget(subject, {
      force: true,
      until: 'due',
    })
    if (complete) return
    if (unencrypted?.[0] !== undefined)
      throw new GlynError(
        'UNAVAILABLE',
        `the erasure is unfinished: ${unencrypted[0].text}. See glyn-node forget --help`,
      )
    const pending = members.filter(({ state, untold }) => state !== 'forgotten' || untold !== 0)
    const unchecked = readModels
      .filter(({ state }) => state === 'unknown')
      .map(({ node: name }) => ({ name }))
    const names = new Set([...pending, ...unchecked].map(({ name }) => name))
    const where = [...names].join(', ') || `the key copy in ${keyCopy?.location}`
    throw new GlynError(
      'UNAVAILABLE',
      `the erasure has begun, but is not confirmed by ${where}. See glyn-node status`,
    )
  }

  async function load(aggregate: AggregateKey, onLoad: OnLoad | undefined): Promise<unknown> {
    checkAggregateKey(aggregate)
    const deadline = clock.now() + callTimeoutMs
    for (let timeoutMs = callTimeoutMs; timeoutMs > 0; timeoutMs = Math.floor(deadline - clock.now())) {
      const loading = reads.load(aggregate, { timeoutMs, signal: undefined })
      const found = await suggesting({ UNKNOWN_AGGREGATE_TYPE: aggregate.type }, loading)
      const { sequence, state, partition, index, keys } = found
      if (keys === undefined || onLoad === undefined || (await onLoad(keys)))
        return { aggregate, sequence, state, position: { partition, index } }
      // This node has learnt of an erasure before the aggregate's leader.
      await pause(clock, reloadDelayMs)
    }
    throw new GlynError('UNAVAILABLE', `the leader of a ${aggregate.type} has not applied an erasure yet`)
  }

  return async (request, onLoad) => {
    if (request.type === 'forget') return await forget(request.subject)
    if (request.type === 'load') return await load(request.aggregate, onLoad)
    const { name, question, parameters = {} } = request
    const after = await heads()
    if (queries.placed.isPlaced(name))
      return decodeJson(await askCopy(name, { question, parameters, after }, { timeoutMs: callTimeoutMs }))
    return await unlessParked(name, await node.query(name, question, parameters, { after }))
  }
}
