// Deletes aggregates. Their leader writes that the events of one are gone, when nobody holds that up; until then it says who does.
import type { Deletion } from '../../api/deletion.ts'
import { checkMember, levelForRemovals } from '../../cluster/cluster-state.ts'
import type { Clock } from '../../core/clock.ts'
import type { AggregateKey } from '../../core/command.ts'
import { GlynError, hasCode } from '../../core/errors.ts'
import { decodeJson, encodeJson } from '../../core/json.ts'
import { checkAggregateKey } from '../../core/names.ts'
import { isDeletion, isSystemType, removedEventType, removeIdPrefix } from '../../core/system-types.ts'
import type { Rpc } from '../../mesh/rpc.ts'
import type { AggregateHost } from '../../partition/aggregate-host.ts'
import type { RemoveOrder } from '../../partition/own-decisions.ts'
import { pause } from '../../time/waiting.ts'
import type { NodeParts } from '../parts/node-parts.ts'
import type { Copies } from './copies.ts'
import { type Answers, type Holders, nameOf, whoHoldsDeletion } from './holders.ts'
import { notReachedBy, withStoreLine } from './not-reached.ts'

const method = 'aggregate.delete'
/** Whoever is not through is asked again after this long. */
const askAgainMs = 250
/** What members have said of their copies is no older when a deletion is written: one that began since waits only so long. */
const answersMsMax = 2000

/** What the leader has done. */
type Attempt = Omit<Deletion, 'aggregate'>

/**
 * Throws ENTITY_NOT_FOUND for an aggregate without events, UNAVAILABLE until the level of the cluster is high enough, and what every call to a leader
 * throws.
 */
export type DeleteAggregate = (
  aggregate: AggregateKey,
  options: { readonly timeoutMs: number; readonly signal?: AbortSignal | undefined },
) => Promise<Deletion>

export function createDeleteAggregate(init: {
  readonly rpc: Rpc
  readonly clock: Clock
  readonly parts: Pick<
    NodeParts,
    'router' | 'leaderWait' | 'host' | 'partitionOf' | 'state' | 'controller' | 'removalMarks'
  >
  readonly holders: Holders
  readonly copies: Pick<Copies, 'deleting'>
}): DeleteAggregate {
  const { rpc, clock, parts, holders } = init
  const { router, leaderWait, host, partitionOf } = parts

  const deleteHere = (partition: number, aggregate: AggregateKey): Promise<Attempt> =>
    init.copies.deleting(() => attemptHere(partition, aggregate))

  async function attemptHere(partition: number, aggregate: AggregateKey): Promise<Attempt> {
    const sequence = await host.sequenceOf(partition, aggregate)
    if (sequence === 0)
      throw new GlynError('ENTITY_NOT_FOUND', `${nameOf(aggregate)} has no events; look at how it is written`)
    const [last] = await host.loadEvents(partition, aggregate, { fromSequence: sequence, limit: 1 })
    const ask = (): Promise<Answers> => holders.ask(partition, { isDeleting: true })
    const askedMs = clock.now()
    const answers = await ask()
    const notReached = notReachedBy(aggregate, answers)
    if (last === undefined) return { isDeleted: false, waitsFor: [], notReached }
    if (!isDeletion(last)) {
      const place = { aggregate, partition, index: last.index }
      const [held = []] = await holders.whoHolds([place], { answers, purpose: 'delete' })
      const isStale = held.length === 0 && clock.now() - askedMs > answersMsMax
      const waitsFor = isStale ? whoHoldsDeletion(await ask(), place) : held
      const order = { isAgain: last.type === removedEventType }
      const isRemoved = waitsFor.length === 0 && (await remove(host, { ...place, sequence }, order))
      if (!isRemoved) return { isDeleted: false, waitsFor, notReached }
    }
    await parts.removalMarks.tell(partition, await host.head(partition))
    return { isDeleted: true, waitsFor: [], notReached }
  }

  async function deleteThere(peerId: string, aggregate: AggregateKey, timeoutMs: number): Promise<Attempt> {
    try {
      const body = await rpc.request(peerId, method, encodeJson(aggregate), { timeoutMs })
      const attempt = decodeJson<Attempt>(body)
      return { ...attempt, notReached: withStoreLine(attempt.notReached) }
    } catch (error) {
      // A node leads before its queries are there, and knows the question only then.
      if (!hasCode(error, 'INVALID_ARGUMENT') || !error.message.includes(`rpc method is "${method}"`))
        throw error
      const nodes = [parts.state().nodes.get(peerId)?.name ?? peerId]
      return { isDeleted: false, waitsFor: [{ text: 'it is starting: try again', nodes }], notReached: [] }
    }
  }

  rpc.serve(method, async (from, body) => {
    checkMember(parts.state(), from)
    const aggregate = decodeJson<AggregateKey>(body)
    const partition = partitionOf(aggregate)
    return encodeJson(await leaderWait.run(partition, () => deleteHere(partition, aggregate)))
  })

  return async (aggregate, { timeoutMs, signal }) => {
    checkAggregateKey(aggregate)
    if (isSystemType(aggregate.type))
      throw new GlynError(
        'INVALID_ARGUMENT',
        `type is ${aggregate.type}, which is glyn-node's own; allowed: yours`,
      )
    await parts.controller.requireLevel(levelForRemovals, 'delete', 'UNAVAILABLE')
    const partition = partitionOf(aggregate)
    const untilMs = clock.now() + timeoutMs
    for (;;) {
      const beganMs = clock.now()
      const attempt = await router.route({
        partition,
        timeoutMs: Math.max(1, untilMs - clock.now()),
        signal,
        here: () => deleteHere(partition, aggregate),
        there: (peerId, { timeoutMs: attemptMs }) => deleteThere(peerId, aggregate, attemptMs),
      })
      // An attempt that runs out of time names nobody: there has to be time for one like the last, and some to spare.
      const lastBeginMs = untilMs - (clock.now() - beganMs) - askAgainMs
      if (attempt.isDeleted || clock.now() + askAgainMs >= lastBeginMs) return { aggregate, ...attempt }
      await pause(clock, askAgainMs, signal)
      signal?.throwIfAborted()
      if (clock.now() >= lastBeginMs) return { aggregate, ...attempt }
    }
  }
}

/** Writes that its events through the last one, `sequence`, count no more. False: something has happened to it meanwhile. */
export async function remove(
  host: Pick<AggregateHost, 'execute'>,
  { aggregate, partition, sequence }: { aggregate: AggregateKey; partition: number; sequence: number },
  order: RemoveOrder,
): Promise<boolean> {
  try {
    const outcome = await host.execute(partition, {
      aggregate,
      command: { type: 'Remove', data: order },
      // An end that comes first is not the outcome of a deletion.
      commandId: `${removeIdPrefix}${sequence}${order.reason === undefined ? '' : `/${order.reason}`}`,
      expectedSequence: sequence,
      metadata: {},
    })
    return outcome.type === 'accepted'
  } catch (error) {
    if (hasCode(error, 'SEQUENCE_CONFLICT')) return false
    throw error
  }
}
