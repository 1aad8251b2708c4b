// Asks the leader of a partition what its readers are doing for one aggregate. Only that leader knows, from its memory.
import type { NodeApi } from '../../api/node-api.ts'
import { letterOfEntry } from '../../api/readers/dead-letters.ts'
import { type CallOptions, isUnsupportedMethod, type MemberCalls } from '../../cluster/member-calls.ts'
import { isSystemType } from '../../core/aggregate/system-types.ts'
import { hasCode, isGlynError } from '../../core/errors.ts'
import { locatedMessage } from '../../core/failures/located-message.ts'
import { toError } from '../../plugin/error-text.ts'
import { isSameAggregateKey } from '../../readers/dead-letters/parked-events.ts'
import type { AggregateQuery, AggregateWork, ReaderWork } from '../../readers/reaction-host/local-work.ts'
import type { Reactions } from '../../readers/reaction-host/reactions.ts'
import type { ConsumerReader, QueryReader, ReaderView } from '../../readers/reader-view.ts'

const method = 'story.work'
/** A busy query must not use up the deadline of the whole answer. */
const queryTimeoutMs = 500
/** An entry beyond these has no reason in the story. */
const queryEntriesMax = 1000

export interface WorkNeeds {
  readonly members: MemberCalls
  readonly reactions: Pick<Reactions, 'workOn'>
  readonly readers: Pick<ReaderView, 'queries' | 'consumers' | 'unloadedFiles'>
  readonly parkedInQuery: NodeApi['queries']['parked']
}

/** `unknown` says why the rest is missing or incomplete. */
export type LeaderWork = AggregateWork & { readonly unknown?: string }

export const noLeader: LeaderWork = { readers: [], unknown: 'no leader has answered' }

type WorkReader = (partition: number, query: AggregateQuery, options: CallOptions) => Promise<LeaderWork>

export function createWorkReader(needs: WorkNeeds): WorkReader {
  const onLeader = needs.members.method(
    method,
    'closed-in-outage',
    ({ partition, query }: { readonly partition: number; readonly query: AggregateQuery }) =>
      localWork(needs, partition, query),
  )
  return async (partition, query, options) => {
    try {
      return await onLeader.onLeader(partition, { partition, query }, options)
    } catch (error) {
      if (isUnsupportedMethod(error, method))
        return { readers: [], unknown: 'its leader runs an older release, or is starting' }
      if (isGlynError(error)) return noLeader
      throw error
    }
  }
}

async function localWork(needs: WorkNeeds, partition: number, query: AggregateQuery): Promise<LeaderWork> {
  const { readers, reactions } = needs
  const work = reactions.workOn(partition, query)
  if (isSystemType(query.aggregate.type)) return work
  const others = await Promise.all([
    ...(await readers.consumers('cached')).map(one => workOfConsumer(one, partition, query)),
    ...readers.queries().map(one => workOfQuery(needs, one, query)),
  ])
  const [file] = readers.unloadedFiles()
  return {
    readers: [...work.readers, ...others.flat()],
    ...(file !== undefined && { unknown: `${file} has not loaded on its leader` }),
  }
}

async function workOfConsumer(
  { kind, name, owner }: ConsumerReader,
  partition: number,
  { aggregate, events }: AggregateQuery,
): Promise<readonly ReaderWork[]> {
  const here = owner(partition)
  const parked = (await here?.parked(0))?.findIndex(one => isSameAggregateKey(one.aggregate, aggregate)) ?? -1
  const entry = parked === -1 ? undefined : (await here?.parked(parked + 1))?.[parked]
  const last = events.at(-1)?.sequence ?? 0
  const isListed = entry?.state === 'parked' && entry.sequence <= last
  const found = isListed ? entry : here?.failing().find(one => isSameAggregateKey(one.aggregate, aggregate))
  if (found === undefined) return []
  const { event, type, attempts, message: reason } = found
  return [{ kind, name, event, type, attempts, reason, state: isListed ? 'parked' : 'failing' }]
}

/** Each node has its own copy of a query. That of the partition's leader stands for all. */
async function workOfQuery(
  { parkedInQuery }: WorkNeeds,
  { kind, name, parkedAggregates }: QueryReader,
  { aggregate, events }: AggregateQuery,
): Promise<readonly ReaderWork[]> {
  const last = { kind, name, event: events.at(-1)?.id ?? '', type: events.at(-1)?.type ?? '' }
  try {
    if ((await parkedAggregates({ among: [aggregate], timeoutMs: queryTimeoutMs })).length === 0) return []
    const { entries } = await parkedInQuery(name, { limit: queryEntriesMax, timeoutMs: queryTimeoutMs })
    const entry = entries.find(one => isSameAggregateKey(one.aggregate, aggregate))
    if (entry === undefined) return [{ ...last, state: 'parked' }]
    const { event, what: type, attempts, message, stack } = letterOfEntry(entry)
    const reason = message === null ? undefined : locatedMessage(toError({ message, stack }))
    return [{ ...last, event: event ?? last.event, type, state: 'parked', attempts: attempts ?? 0, reason }]
  } catch (error) {
    if (!hasCode(error, 'QUERY_FAILED', 'QUERY_LAGGING', 'UNKNOWN_QUERY', 'TIMEOUT', 'OVERLOADED'))
      throw error
    return [{ ...last, state: 'unknown', reason: 'the query has parked entries, and does not list them' }]
  }
}
