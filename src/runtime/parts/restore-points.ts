// A restore point: a position in each partition, so that a cluster which begins there anew is one that could have been. Backups use it.
//
// Partitions know of each other by what nodes send by themselves: commands of processes, reservations of unique values, and what handlers
// and consumers do about events. So whoever makes a restore point asks the leaders of all partitions in three rounds: close, how far are
// you, did you stay closed. To close, a leader tells its reactions of nothing new, writes their places into the log, holds back what nodes
// send by themselves and what becomes of it, and says so when all that it had proposed is committed. What people send goes on.
//
// Let C be a moment between the last answer of the first round and the first question of the third. Who says in the third round that it has
// been closed since the first, and is confirmed by a majority, was the only leader meanwhile, and closed at C. Positions are asked for in
// the second round. So what nodes have sent by themselves is in the point if and only if it was committed before C, in every partition.
// People's commands may lie on either side of it. From this follows:
//
// - For everything in the point, its causes are in it. What a node sends by itself is caused by a committed event; both are before C, or the
//   effect is not in the point. What a handler or a consumer does is a command of people, and may be in the point though it came after C.
//   But the events that they are given are from before their partition closed, and those are in it.
// - What counts as done is done. Places are written before a partition closes or after it has opened again, so those in the point are from
//   before C. By then the effects had been acknowledged, and so they are in it. Everything else is done again after a restore: under the same
//   command id, so that it counts once where it is in the point already, and nobody knows it where it is not.
// - No unique value has two holders. A register names another aggregate only after its last one has given the value up, by a committed event.
//   If the register in the point names A, that event was committed before C, and is in the point. And A takes the value only after its
//   reservation is committed: if that was after C, the partition of A was past its position, which was fixed before any opened again. This
//   holds also where the register and A share a partition, so reservations from there wait, too.
//
// A partition opens by itself after a second: nobody waits for a node that died while it made a restore point.
import type { Clock } from '../../core/clock.ts'
import { GlynError, isGlynError } from '../../core/errors.ts'
import { formatIds } from '../../core/format.ts'
import { decodeJson, encodeJson } from '../../core/json.ts'
import type { Log } from '../../core/log.ts'
import type { Positions } from '../../core/position.ts'
import type { Rpc } from '../../mesh/rpc.ts'
import type { AggregateHost } from '../../partition/aggregate-host.ts'
import type { ClosedPartition } from '../../partition/closed-partition.ts'
import type { RaftEngine } from '../../partition/raft-engine.ts'
import type { Reactions } from '../../reaction/reactions.ts'
import type { LeaderTable } from '../../registry/leader-table.ts'
import type { LeaderWait } from '../../registry/leader-wait.ts'
import type { Router } from '../../registry/router.ts'
import { pause, withHardDeadline } from '../../time/waiting.ts'

const leadsMethod = 'restore-point.leads'
const stepMethod = 'restore-point.step'
const closedMsMax = 1000
/** An election lasts a second or two. */
const leaderTimeoutMs = 5000
/** Leaderships change hands, and two may want a restore point at once. */
const attemptsMax = 5
const againMs = 200

export type RestorePoint =
  | {
      readonly type: 'made'
      /** Of all partitions. */
      readonly positions: Positions
      /** For so long partitions were closed. */
      readonly closedMs: number
    }
  | { readonly type: 'none'; readonly why: string }

export interface RestorePoints {
  /** Rejects only when the signal is aborted. Where there is none, no partition is closed any more. */
  make(partitions: readonly number[], signal: AbortSignal): Promise<RestorePoint>
}

/** `where` answers with positions, the others with 0. */
type Step = 'ready' | 'close' | 'where' | 'stayed' | 'open'

interface Question {
  readonly step: Step
  /** Of the restore point. */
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
  readonly reactions: Pick<Reactions, 'hold' | 'logPlaces'>
  readonly engine: Pick<RaftEngine, 'status'>
  readonly table: Pick<LeaderTable, 'leaderOf'>
  readonly router: Router
  readonly leaderWait: LeaderWait
  /** Throws unless it is one. */
  readonly checkMember: (peerId: string) => void
}): RestorePoints {
  const { self, rpc, clock, log, host, reactions, engine, table, router, leaderWait } = init
  /** Partitions that are closed here, or about to be. */
  const closings = new Map<number, Closing>()
  let count = 0

  function begin(partition: number, name: string): Closing {
    if (closings.has(partition))
      throw new GlynError('UNAVAILABLE', `partition ${partition} is closed for another restore point`)
    const tell = reactions.hold(partition)
    const closing: Closing = {
      name,
      closed: undefined,
      open() {
        if (closings.get(partition) !== closing) return
        closings.delete(partition)
        cancel()
        closing.closed?.open()
        tell()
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
        await reactions.logPlaces(partition)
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

  const take = async ({
    step,
    name,
    partitions,
  }: Question): Promise<readonly (readonly [number, number])[]> =>
    await Promise.all(partitions.map(async id => [id, await steps[step](id, name)] as const))

  rpc.serve(leadsMethod, async (from, body) => {
    init.checkMember(from)
    const { partition } = decodeJson<{ readonly partition: number }>(body)
    return encodeJson(await leaderWait.run(partition, () => host.head(partition)))
  })
  rpc.serve(stepMethod, async (from, body) => {
    init.checkMember(from)
    return encodeJson(await take(decodeJson<Question>(body)))
  })

  /** Waits for one. */
  const findLeader = (partition: number, signal: AbortSignal): Promise<string> =>
    router.route({
      partition,
      timeoutMs: leaderTimeoutMs,
      signal,
      here: () => host.head(partition).then(() => self),
      there: (peerId, { timeoutMs }) =>
        rpc.request(peerId, leadsMethod, encodeJson({ partition }), { timeoutMs, signal }).then(() => peerId),
    })

  /** Those who lead, with their partitions. `isSure`: what this node believes is not enough. */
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
    for (const [place, partition] of partitions.entries()) {
      const leader = leaders[place] ?? self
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
          const question: Question = { step, name, partitions: led }
          if (peerId === self)
            return await withHardDeadline(clock, closedMsMax, () => take(question), {
              late: () =>
                new GlynError(
                  'TIMEOUT',
                  `${self} did not answer in time whether partition ${formatIds(led)} can be closed`,
                ),
              outer: signal,
            })
          const options = { timeoutMs: closedMsMax, signal }
          const body = await rpc.request(peerId, stepMethod, encodeJson(question), options)
          return decodeJson<readonly (readonly [number, number])[]>(body)
        }),
      )
      return new Map(answers.flat().sort(([one], [other]) => one - other))
    }
    // Nothing is closed before all know what to do.
    await ask('ready')
    const beganMs = clock.now()
    try {
      await ask('close')
      const positions = await ask('where')
      await ask('stayed')
      return { type: 'made', positions, closedMs: Math.round((clock.now() - beganMs) * 10) / 10 }
    } catch (error) {
      // Whoever does not hear it opens by itself.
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
          // The answer of whoever does not know the question.
          const isOlder = error.code === 'INVALID_ARGUMENT'
          if (isOlder) return { type: 'none', why: 'a node runs an earlier release, which makes none' }
          // Leaders were waited for already.
          if (leaders === undefined || number >= attemptsMax) return { type: 'none', why: error.message }
          await pause(clock, againMs, signal)
        }
      }
    },
  }
}
