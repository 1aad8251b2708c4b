// The client loop of a named consumer. It pulls events, calls a function for each, renews the lease, and acknowledges
// the results.
import { checkPositive } from '../api/input/check-arguments.ts'
import type { ConsumeOptions, ConsumersApi, PulledEvents } from '../api/readers/consumers-api.ts'
import { restoreName } from '../core/aggregate/system-types.ts'
import type { Cancel, Clock, Random } from '../core/clock.ts'
import { GlynError, hasCode, isGlynError } from '../core/errors.ts'
import type { DomainEvent } from '../core/events/event.ts'
import { locatedMessage } from '../core/failures/located-message.ts'
import { systemClock } from '../platform/system-clock.ts'
import type { HandlerContext, HandlerFunction, WithUuid } from '../readers/handler/define-handler.ts'
import { runHandler } from '../readers/handler/run-handler.ts'
import { idempotencyKeyOf } from '../readers/reactions/restores.ts'
import { linkSignal } from '../time/linked-signal.ts'
import { backoffMs, nextTurn, pause, repeat } from '../time/waiting.ts'

/** How often the lease is renewed and progress is checkpointed while the function runs. */
const renewMs = 5000
const leaseMs = 30_000
/** A function that never awaits I/O would block timers, signals and responses, so the loop yields this often. */
const yieldMs = 100
/** How long pulls may keep failing before the loop gives up. */
const unreachedMsMax = 60_000
/** A stop lets a pull run until it is this old. An older pull is almost always idle, and is abandoned at once. */
const pullGraceMs = 1000
const backoff = { backoffMsMin: 100, backoffMsMax: 5000 }
/** The maximum length of the reported error message. */
const messageCharactersMax = 2000

interface ConsumeNeeds {
  readonly clock: Clock
  readonly random: Random
  /** True if `consumers` belongs to a node in this process, whose `pull` releases its lease when it is aborted. */
  readonly isLocal?: boolean
}

/**
 * Calls `handle` for each event, at least once and in order per partition. Resolves when `signal` aborts. Throws
 * ENTITY_NOT_FOUND for an unknown consumer, INVALID_ARGUMENT if its definition differs, or the last error if the
 * cluster is unreachable for a minute.
 */
export async function consumeEvents<Event extends DomainEvent = DomainEvent>(
  consumers: ConsumersApi,
  name: string,
  handle: HandlerFunction<Event, WithUuid<HandlerContext>>,
  options: ConsumeOptions = {},
  { clock, random, isLocal = false }: ConsumeNeeds = { clock: systemClock, random: Math.random },
): Promise<void> {
  if (typeof handle !== 'function')
    throw new GlynError('INVALID_ARGUMENT', `consume: the handler for consumer ${name} is not a function`)
  const { signal = new AbortController().signal, onError = () => {}, max } = options
  const handler = {
    name,
    handle: handle as HandlerFunction,
    timeoutMs: checkPositive('timeoutMs', options.timeoutMs ?? 30_000),
  }
  const concurrency = checkPositive('concurrency', options.concurrency ?? 1)
  if (options.create !== undefined) await consumers.create(name, options.create, { signal })
  /** A permanent failure of one worker stops the others. */
  const failed = new AbortController()
  // The workers end only when a source aborts, which unlinks the signal.
  const over = linkSignal([signal, failed.signal]).signal

  /** The lease in an abandoned response would block its partition until it expires, and count as a failed attempt. */
  async function pull(): Promise<PulledEvents> {
    const request = { leaseMs, ...(max === undefined ? {} : { max }) }
    if (isLocal) return await consumers.pull(name, { ...request, signal: over })
    const graceEndsMs = clock.now() + pullGraceMs
    const abandoned = new AbortController()
    let cancel: Cancel | undefined
    const onStop = (): void => {
      cancel = clock.after(Math.max(0, graceEndsMs - clock.now()), () => abandoned.abort(over.reason))
    }
    over.addEventListener('abort', onStop)
    try {
      return await consumers.pull(name, { ...request, signal: abandoned.signal })
    } finally {
      over.removeEventListener('abort', onStop)
      cancel?.()
    }
  }

  async function work(): Promise<void> {
    let failures = 0
    let sinceMs = clock.now()
    while (!over.aborted) {
      let pulled: PulledEvents
      try {
        pulled = await pull()
        failures = 0
        sinceMs = clock.now()
      } catch (error) {
        if (over.aborted) return
        const isTransient = isGlynError(error) && error.retryable
        if (!isTransient || clock.now() - sinceMs > unreachedMsMax) throw error
        failures += 1
        onError(error, null)
        await pause(clock, backoffMs(failures, backoff, random), over)
        continue
      }
      if (pulled.lease === null) continue
      await handleAll(pulled, pulled.lease)
      sinceMs = clock.now()
    }
  }

  async function handleAll({ events, attempt }: PulledEvents, lease: string): Promise<void> {
    /** Aborts when the lease is lost and another client gets these events. */
    const lost = new AbortController()
    let done = 0
    let reported = 0
    let reporting: Promise<void> = Promise.resolve()
    /** Sends reports in order. If a report is lost, its events are redelivered. */
    const report = (call: () => Promise<void>): Promise<void> => {
      reporting = reporting.then(call).catch((error: unknown) => {
        if (hasCode(error, 'LEASE_ENDED')) lost.abort(error)
        onError(error, null)
      })
      return reporting
    }
    let renewedMs = clock.now()
    let yieldedMs = renewedMs
    const renew = (): Promise<void> => {
      renewedMs = clock.now()
      const through = done > reported ? events[done - 1]?.id : undefined
      reported = done
      return report(() =>
        through === undefined || done === events.length
          ? consumers.extend(name, lease, { leaseMs })
          : consumers.ack(name, lease, { through }),
      )
    }
    const stop = repeat(clock, renewMs, renew)
    /** Waits for a renewal that is due or in progress, because it needs several turns of the event loop. */
    const yieldToEventLoop = async (): Promise<void> => {
      await nextTurn(clock)
      await (clock.now() - renewedMs >= renewMs ? renew() : reporting)
      yieldedMs = clock.now()
    }
    /** Stops renewing, and sends the final report for the lease. */
    const end = (call: () => Promise<void>): Promise<void> => {
      stop()
      return report(call)
    }
    try {
      for (const [index, event] of events.entries()) {
        if (clock.now() - yieldedMs >= yieldMs) await yieldToEventLoop()
        if (lost.signal.aborted) return
        if (over.aborted) return await end(() => consumers.nack(name, lease, { event: event.id }))
        const idempotencyKey = idempotencyKeyOf(name, event.id, event.metadata[restoreName])
        const call = { event, idempotencyKey, attempt: index === 0 ? attempt : 1 }
        try {
          await runHandler(handler, call, { signal: lost.signal, clock })
        } catch (error) {
          if (lost.signal.aborted) return
          onError(error, event)
          const text = locatedMessage(error, messageCharactersMax)
          return await end(() => consumers.nack(name, lease, { event: event.id, error: text }))
        }
        done = index + 1
      }
      await end(() => consumers.ack(name, lease))
    } finally {
      stop()
    }
  }

  await Promise.all(
    Array.from({ length: concurrency }, () =>
      work().catch((error: unknown) => {
        failed.abort(error)
        throw error
      }),
    ),
  )
}
