// Remembers the calls of application code that were stopped or slow. It names them for operators, and refuses the repeats
// of stopped calls, because each would stall the node again. A backoff for all ids also refuses correct calls, so code
// gets one only if it seems to loop for every id, or if its stops keep the node frozen most of the time.
import { LRUCache } from 'lru-cache'
import type { Clock } from '../core/clock.ts'
import { type CodeCall, describeCall, type StoppedDetails } from '../core/code/watched-calls.ts'
import { GlynError } from '../core/errors.ts'
import type { Log } from '../core/log.ts'
import { throttledLog } from './throttled-log.ts'

/** Other members start an election after 800 ms without a heartbeat. */
const slowMs = 500
/** How long `status` shows a call. */
const shownMs = 900_000
const shownMax = 10
/** The first backoff, as a multiple of the limit. It doubles with each further stop. */
const backoffFactor = 3
const backoffMsMax = 3600_000
/** More new inputs than this, stopped without a call that returns between them, suggest a loop for every id. */
const inRowMax = 3
/** The node may be frozen for this many limits longer than it runs between the stops. */
const excessMax = 5
const inputsMax = 1000
const dataIdsMax = 100

export interface LongCall {
  readonly definition: string
  /** Names the definition, the id and the input. */
  readonly name: string
  readonly isStopped: boolean
  readonly ms: number
  /** Wall-clock time. */
  readonly atMs: number
}

export interface LongCalls {
  /** Records a stopped call, and returns its error. */
  stopped(call: CodeCall, limitMs: number): GlynError
  returned(name: () => CodeCall, ranMs: number): void
  /** Throws if the call repeats a stopped one. */
  refuseRepeat(name: () => CodeCall, limitMs: number): void
  /** Returns the last stopped call and the last slow call of each definition. */
  recent(): readonly LongCall[]
  /** The code of the definition, or the data of one id, has changed. */
  forget(definition: string, id?: string): void
}

/** The stops at one input of one id. */
interface Stops extends Pick<CodeCall, 'definition' | 'id'> {
  readonly count: number
  readonly limitMs: number
  readonly dataIds: readonly string[]
  readonly backoffUntilMs: number
}

/** The stops of one kind of call. */
interface KindStops extends Pick<CodeCall, 'definition'> {
  readonly limitMs: number
  /** The inputs that were stopped for the first time since a call of this kind last returned. */
  readonly inRow: number
  /** The frozen time minus the time in which calls could run, in limits. It is at most {@link excessMax}. */
  readonly excess: number
  /** The time of the last stop, if it has caused no backoff. */
  readonly backoffUntilMs: number
  /** The calls that have begun since that stop. */
  calls: number
}

const kindKeyOf = ({ definition, kind }: CodeCall): string => `${definition}: ${kind}`

const backoffAfterStop = (limitMs: number, earlierBackoffs: number): number =>
  Math.min(backoffMsMax, backoffFactor * limitMs * 2 ** earlierBackoffs)

const seconds = (ms: number): string => `${Number((ms / 1000).toFixed(1))} s`

export function createLongCalls({ clock, log }: { readonly clock: Clock; readonly log: Log }): LongCalls {
  const stops = new LRUCache<string, Stops>({ max: inputsMax })
  const kinds = new LRUCache<string, KindStops>({ max: inputsMax })
  const shown = new LRUCache<string, LongCall & Pick<CodeCall, 'id'>>({ max: shownMax })

  function show(call: CodeCall, isStopped: boolean, ms: number): void {
    const { definition, id } = call
    const long = { definition, id, name: describeCall(call), isStopped, ms, atMs: clock.wallTime() }
    shown.set(`${isStopped} ${definition}`, long)
  }

  function failure(name: string, stoppedAfterMs: number): GlynError {
    const text = `${name} did not return within ${seconds(stoppedAfterMs)}, and was stopped. Look for an endless loop, or raise --code-timeout`
    return new GlynError('AGGREGATE_FAILED', text, { details: { stoppedAfterMs } satisfies StoppedDetails })
  }

  /** The repeated stop of an input freezes the node too, but says nothing about other ids. */
  function countStop(call: CodeCall, limitMs: number, isRepeat: boolean): void {
    const earlier = kinds.get(kindKeyOf(call))
    const inRow = (earlier?.calls === 1 ? earlier.inRow : 0) + Number(!isRepeat)
    const runningMs = Math.max(0, clock.now() - limitMs - (earlier?.backoffUntilMs ?? 0))
    const excess = Math.max(0, (earlier?.excess ?? 0) - runningMs / limitMs) + 1
    let backoffMs = 0
    if (!isRepeat && inRow > inRowMax) backoffMs = backoffAfterStop(limitMs, inRow - inRowMax - 1)
    else if (excess > excessMax) backoffMs = backoffAfterStop(limitMs, 0)
    kinds.set(kindKeyOf(call), {
      definition: call.definition,
      limitMs,
      inRow,
      excess: Math.min(excess, excessMax),
      backoffUntilMs: clock.now() + backoffMs,
      calls: 0,
    })
  }

  /** `stopped` names the call that has caused the backoff. */
  function refuseDuring(
    backoff: Pick<Stops, 'limitMs' | 'backoffUntilMs'>,
    name: string,
    stopped: string,
  ): void {
    const retryAfterMs = Math.ceil(backoff.backoffUntilMs - clock.now())
    if (retryAfterMs <= 0) return
    const text = `${name} is refused for another ${seconds(retryAfterMs)}, because ${stopped} did not return within ${seconds(backoff.limitMs)}`
    const details = { stoppedAfterMs: backoff.limitMs, retryAfterMs } satisfies StoppedDetails
    throw new GlynError('UNAVAILABLE', text, { details })
  }

  return {
    stopped(call, limitMs) {
      const { definition, id, input, dataId } = call
      const name = describeCall(call)
      const { count = 0, dataIds = [] } = stops.get(name) ?? {}
      stops.set(name, {
        definition,
        id,
        count: count + 1,
        limitMs,
        dataIds: dataId === undefined ? dataIds : [dataId, ...dataIds].slice(0, dataIdsMax),
        backoffUntilMs: clock.now() + backoffAfterStop(limitMs, count),
      })
      if (call.kind !== undefined) countStop(call, limitMs, count > 0)
      show(call, true, limitMs)
      const error = failure(name, limitMs)
      log.error({ definition, id, input }, `code: ${error.message}`)
      return error
    },
    returned(name, ranMs) {
      if (ranMs < slowMs) return
      const call = name()
      const { definition, id, input } = call
      show(call, false, ranMs)
      throttledLog(log, clock, `code: ${definition} is slow`).warn(
        { definition, id, input },
        `code: ${describeCall(call)} blocked this node for ${seconds(ranMs)}, which can cause an election`,
      )
    },
    refuseRepeat(nameOf, limitMs) {
      if (stops.size === 0) return
      const call = nameOf()
      const name = describeCall(call)
      const found = stops.get(name)
      if (found !== undefined) {
        // The timeouts of retries vary, so only a much higher limit is a new attempt.
        const isSame = call.dataId !== undefined && found.dataIds.includes(call.dataId)
        if (isSame && limitMs < 2 * found.limitMs) throw failure(name, found.limitMs)
        refuseDuring(found, name, 'an earlier one')
      }
      const ofKind = kinds.get(kindKeyOf(call))
      if (ofKind === undefined) return
      // The other call's id may be personal, and this caller may have no right to see it.
      refuseDuring(ofKind, name, 'the same code for other ids')
      ofKind.calls += 1
    },
    recent: () => [...shown.values()].filter(({ atMs }) => clock.wallTime() - atMs < shownMs),
    forget(definition, id) {
      for (const known of [stops, shown])
        for (const [key, one] of [...known.entries()])
          if (one.definition === definition && (id ?? one.id) === one.id) known.delete(key)
      if (id !== undefined) return
      for (const [key, one] of [...kinds.entries()]) if (one.definition === definition) kinds.delete(key)
    },
  }
}
