// Writes a batch of appends so that readers receive them in the order of the list, whatever their partitions. Waiting for
// each commit would do that too, but takes one fsync per append.
//
// 1. Prepare: each leader loads the aggregates and keys. This can take long, and blocks nothing.
// 2. Hold: each leader stops stamping in these partitions, stops closing, and reads its stamp clock.
// 3. Write: the appends get consecutive stamps above all those readings. Each leader proposes its own, and resumes.
//
// So stamps still increase within a partition, and none of them was closed before.
import type { AggregateHost } from '../../aggregates/aggregate-host.ts'
import { decodeAppendAnswers, encodeAppendAnswers } from '../../aggregates/append-frame.ts'
import type { AppendAnswer, PreparedAppends } from '../../aggregates/external-appends.ts'
import type { Stamper } from '../../aggregates/raft-journal.ts'
import type { MemberCalls } from '../../cluster/member-calls.ts'
import type { Cancel, Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import type { Log } from '../../core/log.ts'
import type { Append } from '../../store/append.ts'

/** A leader drops a batch whose sender has not continued for this long. */
const preparedMsMax = 30_000
/** Ends a hold before readers continue without the partition, after four seconds. Appends that come later are retried. */
const heldMsMax = 1700
/** Leaves the third step enough time to arrive before a hold expires. */
const holdCallMsMax = 1000

export interface OrderedBatchNeeds {
  readonly clock: Clock
  readonly log: Log
  readonly members: MemberCalls
  readonly host: Pick<AggregateHost, 'prepareAppends'>
  readonly createCommandId: () => string
  readonly pubsub: { readonly closing: { readonly stamper: Pick<Stamper, 'hold' | 'next'> } }
}

/** Returns one answer per append. If it throws, nothing was written. */
export type WriteOrdered = (appends: readonly Append[], timeoutMs: number) => Promise<readonly AppendAnswer[]>

/** The appends of one partition, and their indexes in the batch. */
interface Share {
  readonly id: string
  readonly partition: number
  readonly slots: readonly number[]
  readonly appends: readonly Append[]
}

interface LedBatch {
  readonly shares: Map<number, { readonly slots: readonly number[]; readonly prepared: PreparedAppends }>
  cancelExpiry: Cancel
  /** These let the held partitions be closed again. */
  releases?: readonly Cancel[]
}

function serveSteps({ clock, members, host, pubsub }: OrderedBatchNeeds) {
  const batches = new Map<string, LedBatch>()

  const find = (id: string): LedBatch => batches.get(id) ?? expired()

  function drop(id: string): void {
    const batch = batches.get(id)
    if (batch === undefined) return
    batches.delete(id)
    batch.cancelExpiry()
    for (const { prepared } of batch.shares.values()) prepared.release()
    for (const release of batch.releases ?? []) release()
  }

  async function prepare({ id, partition, slots, appends }: Share): Promise<string> {
    const prepared = await host.prepareAppends(partition, appends)
    const batch = batches.getOrInsertComputed(id, () => ({
      shares: new Map(),
      cancelExpiry: clock.after(preparedMsMax, () => drop(id)),
    }))
    // The router may have repeated the call.
    if (batch.shares.has(partition)) prepared.release()
    else batch.shares.set(partition, { slots, prepared })
    return members.self
  }

  function hold(step: { readonly id: string; readonly partitions: readonly number[] }): number | null {
    const batch = find(step.id)
    batch.cancelExpiry()
    batch.cancelExpiry = clock.after(heldMsMax, () => drop(step.id))
    const isHeld = sharesOf(step).map(({ prepared }) => prepared.hold())
    const { stamper } = pubsub.closing
    batch.releases = step.partitions.filter((_, at) => isHeld[at]).map(partition => stamper.hold(partition))
    return stamper.next() ?? null
  }

  const sharesOf = ({ id, partitions }: Parameters<typeof hold>[0]) =>
    partitions.map(partition => find(id).shares.get(partition) ?? expired())

  async function write(
    step: Parameters<typeof hold>[0] & { readonly first: number | null },
  ): Promise<readonly AppendAnswer[]> {
    const { first } = step
    const answers = sharesOf(step).map(({ slots, prepared }) =>
      prepared.write(first === null ? [] : slots.map(slot => first + slot)),
    )
    drop(step.id)
    return (await Promise.all(answers)).flat()
  }

  const codec = { encode: encodeAppendAnswers, decode: (bytes: Uint8Array) => decodeAppendAnswers(bytes, 0) }
  return {
    prepare: members.method('aggregate.append.prepare', 'open-in-outage', prepare, {
      partitionOf: ({ partition }) => partition,
    }),
    hold: members.method('aggregate.append.hold', 'open-in-outage', hold),
    write: members.method('aggregate.append.write', 'open-in-outage', write, { codec }),
    drop: members.method('aggregate.append.drop', 'open-in-outage', drop),
  }
}

function expired(): never {
  throw new GlynError('UNAVAILABLE', 'a leader has stopped waiting for a batch of ordered appends')
}

/** Unlike `Promise.all`, it rejects only when no call is in progress any more. */
const allEnded = <Result>(calls: readonly Promise<Result>[]): Promise<Result[]> =>
  Promise.allSettled(calls).then(() => Promise.all(calls))

export function createOrderedBatches(needs: OrderedBatchNeeds): WriteOrdered {
  const steps = serveSteps(needs)
  return async (appends, timeoutMs) => {
    const id = needs.createCommandId()
    const byPartition = Map.groupBy(appends.entries(), ([, { partition }]) => partition)
    const byLeader = new Map<string, Share[]>()
    const stepOf = (shares: readonly Share[]) => ({
      id,
      partitions: shares.map(({ partition }) => partition),
    })
    const quick = { timeoutMs: holdCallMsMax }
    let floors: readonly (number | null)[]
    try {
      await allEnded(
        [...byPartition].map(async ([partition, own]) => {
          const share = {
            id,
            partition,
            slots: own.map(([slot]) => slot),
            appends: own.map(([, one]) => one),
          }
          const leader = await steps.prepare.onLeader(partition, share, { timeoutMs })
          byLeader.set(leader, [...(byLeader.get(leader) ?? []), share])
        }),
      )
      floors = await allEnded(
        [...byLeader].map(([leader, shares]) => steps.hold.on(leader, stepOf(shares), quick)),
      )
    } catch (error) {
      await steps.drop.onAll(id, { ...quick, peerIds: [...byLeader.keys()] })
      throw error
    }

    const known = floors.filter(floor => floor !== null)
    const first = known.length < floors.length ? null : Math.max(...known) + 1
    const answers: AppendAnswer[] = []
    await Promise.all(
      [...byLeader].map(async ([leader, shares]) => {
        const reply = await steps.write.tryOn(leader, { ...stepOf(shares), first }, { timeoutMs })
        const places = shares.flatMap(({ partition, slots }) => slots.map(slot => ({ partition, slot })))
        for (const [at, { partition, slot }] of places.entries()) {
          const answer: AppendAnswer =
            reply.failure === null
              ? (reply.answer[at] as AppendAnswer)
              : { type: 'failed', error: reply.error }
          // The wire form of the answers has no partitions.
          answers[slot] =
            answer.type === 'duplicate'
              ? { ...answer, events: answer.events.map(event => ({ ...event, partition })) }
              : answer
        }
      }),
    )
    const overtaken = answers.slice(0, answers.findLastIndex(({ type }) => type === 'appended') + 1)
    const count = overtaken.filter(answer => answer.type === 'failed' && answer.error.retryable).length
    if (count > 0)
      needs.log.warn(
        { count },
        'import: a leader failed during a batch, so some commands may be stored out of order',
      )
    return answers
  }
}
