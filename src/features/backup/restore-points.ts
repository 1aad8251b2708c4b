// Creates restore points for backups. A restore point is a position in each partition such that a cluster restored to
// it is in a consistent state.
//
// Partitions affect each other through process commands, reservations of unique values, and the actions of handlers and
// consumers. Call the commands that nodes generate "internal". The coordinator asks all partition leaders in three
// rounds: close, report the position, and confirm having stayed closed. To close, a leader pauses delivery to its
// reactions, writes their checkpoints to the log, holds back internal commands and their results, and answers once all
// its proposals are committed. Client commands continue.
//
// Let C be an instant between the last answer of round 1 and the first request of round 3. A leader that confirms in
// round 3, backed by a quorum, was the only leader throughout and was closed at C. Positions are read in round 2. So in
// every partition, an internal command is in the point if and only if it was committed before C. Client commands may
// fall on either side. Three properties follow:
//
// - The point contains the causes of everything in it. An internal command is caused by a committed event, so either
//   both precede C or the effect is not in the point. A handler or consumer sends client commands, which may be in the
//   point although they follow C. But the events that it received predate the closing of their partition, and are in
//   the point.
// - Whatever is checkpointed is done. Checkpoints are written before a partition closes or after it reopens, so those
//   in the point precede C. Their effects had been acknowledged by then, and are in the point too. All other work is
//   repeated after a restore under the same command id, so it is deduplicated if it is in the point and is new
//   otherwise.
// - No unique value has two holders. A register names a new aggregate only after a committed event of the previous
//   holder has released the value. If the register in the point names A, that event precedes C and is in the point. A
//   takes the value only after its reservation is committed. If that happened after C, A's partition was past its
//   position, which was fixed before any partition reopened. This must also hold if the register and A share a
//   partition, so local reservations wait too.
//
// A partition reopens automatically after one second, so that a crashed coordinator cannot block it.

import type { AggregateHost } from '../../aggregates/aggregate-host.ts'
import type { ClosedPartition } from '../../aggregates/closed-partition.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError, isGlynError } from '../../core/errors.ts'
import { formatIds } from '../../core/format.ts'
import { decodeJson, encodeJson } from '../../core/json.ts'
import type { Log } from '../../core/log.ts'
import type { Positions } from '../../core/position.ts'
import type { Rpc } from '../../mesh/rpc.ts'
import type { Reactions } from '../../readers/reactions/reactions.ts'
import type { LeaderTable } from '../../registry/leader-table.ts'
import type { LeaderWait } from '../../registry/leader-wait.ts'
import type { Router } from '../../registry/router.ts'
import type { RaftEngine } from '../../replication/raft-engine.ts'
import { pause, withHardDeadline } from '../../time/waiting.ts'

const leadsMethod = 'restore-point.leads'
const stepMethod = 'restore-point.step'
const closedMsMax = 1000
/** An election lasts a second or two. */
const leaderTimeoutMs = 5000
/** An attempt can fail because leadership moves, or because two nodes want a restore point at once. */
const attemptsMax = 5
const retryDelayMs = 200

export type RestorePoint =
  | {
      readonly type: 'made'
      /** The position in each partition. */
      readonly positions: Positions
      /** How long the partitions were closed. */
      readonly closedMs: number
    }
  | { readonly type: 'none'; readonly why: string }

export interface RestorePoints {
  /** Rejects only if the signal is aborted. If no point could be made, the partitions are reopened. */
  make(partitions: readonly number[], signal: AbortSignal): Promise<RestorePoint>
}

/** The step `where` answers with positions, and the others with 0. */
type Step = 'ready' | 'close' | 'where' | 'stayed' | 'open'

interface StepRequest {
  readonly step: Step
  /** The id of the restore point. */
  readonly name: string
  readonly partitions: readonly number[]
}

interface Closing {
  readonly name: string
  closed: ClosedPartition | undefined
  readonly open: () => void
}

export function createRestorePoints(init: {
  readonly self: string
  readonly rpc: Rpc
  readonly clock: Clock
  readonly log: Log
  readonly host: AggregateHost
  readonly reactions: Pick<Reactions, 'hold' | 'logPositions'>
  readonly engine: Pick<RaftEngine, 'status'>
  readonly table: Pick<LeaderTable, 'leaderOf'>
  readonly router: Router
  readonly leaderWait: LeaderWait
  /** Throws unless the peer is a member. */
  readonly checkMember: (peerId: string) => void
}): RestorePoints {
  const { self, rpc, clock, log, host, reactions, engine, table, router, leaderWait } = init
  /** The local partitions that are closed or closing. */
  const closings = new Map<number, Closing>()
  let count = 0

  function begin(partition: number, name: string): Closing {
    if (closings.has(partition))
      throw new GlynError('UNAVAILABLE', `partition ${partition} is closed for another restore point`)
    const resumeReactions = reactions.hold(partition)
    const closing: Closing = {
      name,
      closed: undefined,
      open() {
        if (closings.get(partition) !== closing) return
        closings.delete(partition)
        cancel()
        closing.closed?.open()
        resumeReactions()
      },
    }
    const cancel = clock.after(closedMsMax, closing.open)
    closings.set(partition, closing)
    return closing
  }

  function find(partition: number, name: string): Closing & { readonly closed: ClosedPartition } {
    const closing = closings.get(partition)
    if (closing?.name === name && closing.closed !== undefined) return { ...closing, closed: closing.closed }
    throw new GlynError('UNAVAILABLE', `partition ${partition} was open again too early`)
  }

  const steps: Readonly<Record<Step, (partition: number, name: string) => Promise<number>>> = {
    async ready(partition) {
      if (engine.status(partition)?.canServe === true) return 0
      throw new GlynError('UNAVAILABLE', `partition ${partition} has another leader`)
    },
    async close(partition, name) {
      const closing = begin(partition, name)
      try {
        await reactions.logPositions(partition)
        if (closings.get(partition) !== closing)
          throw new GlynError('UNAVAILABLE', `partition ${partition} could not be closed in time`)
        closing.closed = host.close(partition)
        await closing.closed.settled()
        return 0
      } catch (error) {
        closing.open()
        throw error
      }
    },
    where: async (partition, name) => find(partition, name).closed.index(),
    async stayed(partition, name) {
      const { closed, open } = find(partition, name)
      await closed.confirm()
      open()
      return 0
    },
    async open(partition, name) {
      const closing = closings.get(partition)
      if (closing?.name === name) closing.open()
      return 0
    },
  }

  const runStep = async ({
    step,
    name,
    partitions,
  }: StepRequest): Promise<readonly (readonly [number, number])[]> =>
    await Promise.all(partitions.map(async id => [id, await steps[step](id, name)] as const))

  rpc.serve(leadsMethod, async (from, body) => {
    init.checkMember(from)
    const { partition } = decodeJson<{ readonly partition: number }>(body)
    return encodeJson(await leaderWait.run(partition, () => host.head(partition)))
  })
  rpc.serve(stepMethod, async (from, body) => {
    init.checkMember(from)
    return encodeJson(await runStep(decodeJson<StepRequest>(body)))
  })

  /** Waits until the partition has a leader. */
  const findLeader = (partition: number, signal: AbortSignal): Promise<string> =>
    router.route({
      partition,
      timeoutMs: leaderTimeoutMs,
      signal,
      here: () => host.head(partition).then(() => self),
      there: (peerId, { timeoutMs }) =>
        rpc.request(peerId, leadsMethod, encodeJson({ partition }), { timeoutMs, signal }).then(() => peerId),
    })

  /** Groups the partitions by leader. With `isSure`, each leader is confirmed instead of taken from the local table. */
  async function findLeaders(
    partitions: readonly number[],
    { isSure, signal }: { readonly isSure: boolean; readonly signal: AbortSignal },
  ): Promise<ReadonlyMap<string, readonly number[]>> {
    const leaders = await Promise.all(
      partitions.map(async partition => {
        const known = isSure ? null : table.leaderOf(partition).leader
        return known ?? (await findLeader(partition, signal))
      }),
    )
    const found = new Map<string, number[]>()
    for (const [at, partition] of partitions.entries()) {
      const leader = leaders[at] ?? self
      const led = found.get(leader)
      if (led === undefined) found.set(leader, [partition])
      else led.push(partition)
    }
    return found
  }

  async function attempt(
    leaders: ReadonlyMap<string, readonly number[]>,
    signal: AbortSignal,
  ): Promise<RestorePoint> {
    count += 1
    const name = `${self}/${clock.wallTime()}/${count}`
    const ask = async (step: Step): Promise<Positions> => {
      const answers = await Promise.all(
        [...leaders].map(async ([peerId, led]) => {
          const request: StepRequest = { step, name, partitions: led }
          if (peerId === self)
            return await withHardDeadline(clock, closedMsMax, () => runStep(request), {
              late: () =>
                new GlynError(
                  'TIMEOUT',
                  `${self} did not answer in time whether partition ${formatIds(led)} can be closed`,
                ),
              outer: signal,
            })
          const options = { timeoutMs: closedMsMax, signal }
          const body = await rpc.request(peerId, stepMethod, encodeJson(request), options)
          return decodeJson<readonly (readonly [number, number])[]>(body)
        }),
      )
      return new Map(answers.flat().sort(([one], [other]) => one - other))
    }
    // Close nothing until all leaders are ready.
    await ask('ready')
    const beganMs = clock.now()
    try {
      await ask('close')
      const positions = await ask('where')
      await ask('stayed')
      return { type: 'made', positions, closedMs: Math.round((clock.now() - beganMs) * 10) / 10 }
    } catch (error) {
      // A leader that misses this request reopens automatically.
      ask('open').catch(() => {})
      throw error
    }
  }

  return {
    async make(partitions, signal) {
      for (let number = 1; ; number += 1) {
        let leaders: Awaited<ReturnType<typeof findLeaders>> | undefined
        try {
          leaders = await findLeaders(partitions, { isSure: number > 1, signal })
          return await attempt(leaders, signal)
        } catch (error) {
          signal.throwIfAborted()
          if (!isGlynError(error)) throw error
          log.debug({ attempt: number, error: error.message }, 'restore point: it could not be made')
          // An earlier release answers an unknown method with this code.
          const isOlder = error.code === 'INVALID_ARGUMENT'
          if (isOlder) return { type: 'none', why: 'a node runs an earlier release, which makes none' }
          // `findLeaders` has already waited, so its failure is final.
          if (leaders === undefined || number >= attemptsMax) return { type: 'none', why: error.message }
          await pause(clock, retryDelayMs, signal)
        }
      }
    },
  }
}
