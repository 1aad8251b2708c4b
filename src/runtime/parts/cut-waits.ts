// What an event leads to comes after it in the one order of all events, because whoever acts on an event waits until a cut has reached it: what
// is committed later is in a later cut. Nobody waits for long: while there are no cuts, work goes on without them, and `status` says so.
import type { Cancel, Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import { cutsPartition, type Reach } from '../../core/event-order.ts'
import { decodeJson, encodeJson } from '../../core/json.ts'
import type { Log } from '../../core/log.ts'
import type { Position, Positions } from '../../core/position.ts'
import type { Rpc } from '../../mesh/rpc.ts'
import type { Router } from '../../registry/router.ts'
import { pause, withDeadline } from '../../time/waiting.ts'
import type { AskedReach, CutWriter } from './cut-writer.ts'

const method = 'order.reach'
/** So long handlers and processes wait for a cut. */
const patienceMs = 2000
/** So long a command waits on the leader of its aggregate, which then says why. It is sent again until its own time is over. */
const commandMsMax = 250
/** Then it is known why there is no answer. */
const askMsMax = 1500
const againMs = 50

/** Effects may come before their causes in the order of events. */
export interface Unordered {
  /** Wall time of the first event that was not waited for. */
  readonly sinceMs: number
  /** Whose events no cut reaches. */
  readonly partitions: readonly number[]
  /** Why there are no cuts, where that is known. */
  readonly why: string | undefined
}

export interface CutWaits {
  /**
   * Resolves when whatever follows from the event at this place comes after it in the order, or cuts have stopped, or the signal aborts.
   * Undefined: it does already, or nobody has asked for the order.
   */
  whenReached(place: Position, signal: AbortSignal): Promise<void> | undefined
  /** The same for a command that has to come after these places, however long that takes: rejects with QUERY_LAGGING after a moment. */
  whenAllReached(places: Positions): Promise<void> | undefined
  /** Null while effects come after their causes. */
  unordered(): Unordered | null
  stop(): void
}

interface Wait extends Position {
  readonly fromMs: number
  /** Not without a cut. */
  readonly isFirm: boolean
  end(): void
}

/** Of one partition: events that were not waited for. */
interface Unwaited {
  readonly sinceMs: number
  /** The first since cuts have stopped. */
  from: number
  through: number
  /** Nobody waits, until a cut comes. */
  isOpen: boolean
}

export function createCutWaits(init: {
  readonly clock: Clock
  readonly log: Log
  readonly rpc: Rpc
  readonly router: Pick<Router, 'route'>
  readonly writer: Pick<CutWriter, 'reach'>
  /** Somebody has asked for the order. */
  readonly isOn: () => boolean
  /** Throws unless it is one. */
  readonly checkMember: (peerId: string) => void
}): CutWaits {
  const { clock, log, rpc, router, writer } = init
  const stopped = new AbortController()
  const reached = new Map<number, number>()
  /** The oldest first. */
  const waits = new Set<Wait>()
  const unwaited = new Map<number, Unwaited>()
  let why: string | undefined
  /** There is somebody to ask for. */
  let asking: AbortController | undefined
  let cancelWatch: Cancel | undefined

  rpc.serve(method, async (from, body) => {
    init.checkMember(from)
    return encodeJson(await writer.reach(decodeJson<AskedReach>(body)))
  })

  const isReached = ({ partition, index }: Position): boolean => index <= (reached.get(partition) ?? 0)
  const isNeeded = (): boolean => waits.size + unwaited.size > 0 && !stopped.signal.aborted

  function wait({ partition, index }: Position, signal: AbortSignal, isFirm = false): Promise<void> {
    return new Promise(resolve => {
      const end = (): void => {
        waits.delete(one)
        signal.removeEventListener('abort', end)
        resolve()
        if (!isNeeded()) asking?.abort()
      }
      const one: Wait = { partition, index, fromMs: clock.now(), isFirm, end }
      waits.add(one)
      signal.addEventListener('abort', end)
      if (signal.aborted) end()
      else if (asking === undefined) void ask()
      watch()
    })
  }

  /** Of each partition the first that somebody waits for, and the last that is there. */
  function wanted(): AskedReach {
    const places = new Map<number, number>()
    const committed = new Map<number, number>()
    for (const { partition, index, isFirm } of waits) {
      places.set(partition, Math.min(index, places.get(partition) ?? index))
      // A client may send any token.
      if (!isFirm) committed.set(partition, Math.max(index, committed.get(partition) ?? index))
    }
    for (const [partition, { isOpen, from, through }] of unwaited) {
      const index = isOpen ? from : through
      places.set(partition, Math.min(index, places.get(partition) ?? index))
      committed.set(partition, Math.max(through, committed.get(partition) ?? through))
    }
    return { places: [...places], committed: [...committed] }
  }

  async function ask(): Promise<void> {
    while (isNeeded()) {
      asking = new AbortController()
      const { signal } = asking
      const asked = wanted()
      try {
        const found = await router.route({
          ...{ partition: cutsPartition, timeoutMs: askMsMax, signal },
          here: () => writer.reach(asked),
          there: async (peerId, { timeoutMs }) =>
            decodeJson<readonly Reach[] | null>(
              await rpc.request(peerId, method, encodeJson(asked), { timeoutMs }),
            ),
        })
        why = undefined
        if (found === null) forget()
        else for (const [partition, index] of found) learn(partition, index)
      } catch (error) {
        if (signal.aborted) continue
        why = error instanceof Error ? error.message : String(error)
        await pause(clock, againMs, signal)
      }
    }
    asking = undefined
  }

  /** There is no order yet that anything could be wrong in. */
  function forget(): void {
    unwaited.clear()
    for (const { end } of [...waits]) end()
  }

  function learn(partition: number, index: number): void {
    reached.set(partition, Math.max(index, reached.get(partition) ?? 0))
    for (const one of [...waits]) if (isReached(one)) one.end()
    const late = unwaited.get(partition)
    if (late === undefined) return
    if (index >= late.from) late.isOpen = false
    if (index < late.through) return
    unwaited.delete(partition)
    const since = new Date(late.sinceMs).toISOString()
    log.info(
      { partition, since },
      `order of events: effects come after their causes again, not so since ${since}`,
    )
  }

  /** Looks again when the oldest wait has lasted too long. */
  function watch(): void {
    const [oldest] = waits
    if (cancelWatch !== undefined || oldest === undefined || stopped.signal.aborted) return
    cancelWatch = clock.after(Math.max(1, oldest.fromMs + patienceMs - clock.now()), () => {
      cancelWatch = undefined
      const lateMs = clock.now() - patienceMs
      for (const one of [...waits]) if (one.fromMs <= lateMs && !one.isFirm) goOn(one)
      watch()
    })
  }

  /** Without a cut. So does everything else of this partition. */
  function goOn({ partition, index }: Wait): void {
    const late = unwaited.get(partition)
    if (late?.isOpen !== true) {
      const sinceMs = late?.sinceMs ?? clock.wallTime()
      unwaited.set(partition, { sinceMs, from: index, through: late?.through ?? index, isOpen: true })
      const text = `order of events: no cut has reached event ${partition}:${index} for ${patienceMs / 1000} s. Handlers and processes go on, and what they do may come before its cause`
      log.warn({ partition, why }, why === undefined ? text : `${text}: ${why}`)
    }
    for (const one of [...waits]) {
      if (one.partition !== partition || one.isFirm) continue
      pass(one)
      one.end()
    }
  }

  function pass({ partition, index }: Position): void {
    const late = unwaited.get(partition)
    if (late !== undefined) late.through = Math.max(late.through, index)
  }

  return {
    whenReached(place, signal) {
      if (!init.isOn() || isReached(place)) return undefined
      if (unwaited.get(place.partition)?.isOpen !== true) return wait(place, signal)
      pass(place)
      return undefined
    },
    whenAllReached(positions) {
      if (!init.isOn()) return undefined
      const places = [...positions].map(([partition, index]) => ({ partition, index }))
      const open = places.filter(place => !isReached(place))
      if (open.length === 0) return undefined
      return withDeadline(clock, commandMsMax, async signal => {
        await Promise.all(open.map(place => wait(place, signal, true)))
        const [missing] = open.filter(place => !isReached(place))
        if (missing === undefined || !signal.aborted) return
        const text = `the order of events has not reached ${missing.partition}:${missing.index}, after which the command is to come`
        throw new GlynError('QUERY_LAGGING', why === undefined ? text : `${text}: ${why}`)
      })
    },
    unordered() {
      const [first, ...others] = [...unwaited.values()].map(({ sinceMs }) => sinceMs)
      if (first === undefined) return null
      return {
        sinceMs: Math.min(first, ...others),
        partitions: [...unwaited.keys()].sort((a, b) => a - b),
        why,
      }
    },
    stop() {
      // Who waits does so until its partition is led elsewhere: nobody may take this for a cut.
      stopped.abort()
      cancelWatch?.()
      asking?.abort()
    },
  }
}
