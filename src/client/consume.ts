// The program of a named consumer: a function that gets each event, as a handler does. Pulls events, keeps their lease while it works,
// and tells the cluster what became of them.
import { checkPositive } from '../api/check-arguments.ts'
import type { ConsumeOptions, ConsumersApi, PulledEvents } from '../api/consumers-api.ts'
import type { Clock, Random } from '../core/clock.ts'
import { fullMessage, GlynError, hasCode, isGlynError } from '../core/errors.ts'
import type { DomainEvent } from '../core/event.ts'
import { restoreName } from '../core/system-types.ts'
import { systemClock } from '../platform/system-clock.ts'
import type { HandlerFunction } from '../reaction/define-handler.ts'
import { idempotencyKeyOf } from '../reaction/restores.ts'
import { runHandler } from '../reaction/run-handler.ts'
import { backoffMs, pause, repeat } from '../time/waiting.ts'

/** While the function works, the cluster hears of it so often, and keeps its place. */
const renewMs = 5000
const leaseMs = 30_000
/** How long no event can be had from anybody before it gives up. */
const unreachedMsMax = 60_000
const backoff = { backoffMsMin: 100, backoffMsMax: 5000 }
/** Of the reason that is sent. */
const messageCharactersMax = 2000

/**
 * Calls `handle` for each event of the consumer, those of a partition in order, at least once. Resolves when `signal` is aborted. Throws
 * ENTITY_NOT_FOUND for a consumer that does not exist, INVALID_ARGUMENT for one that was created otherwise, and what a cluster says that
 * cannot be reached for a minute.
 */
export async function consumeEvents<Event extends DomainEvent = DomainEvent>(
  consumers: ConsumersApi,
  name: string,
  handle: HandlerFunction<Event>,
  options: ConsumeOptions = {},
  { clock, random }: { readonly clock: Clock; readonly random: Random } = {
    clock: systemClock,
    random: Math.random,
  },
): Promise<void> {
  if (typeof handle !== 'function')
    throw new GlynError('INVALID_ARGUMENT', `consume: what handles events of ${name} is no function`)
  const { signal = new AbortController().signal, onError = () => {}, max } = options
  const handler = {
    name,
    handle: handle as HandlerFunction,
    timeoutMs: checkPositive('timeoutMs', options.timeoutMs ?? 30_000),
  }
  const concurrency = checkPositive('concurrency', options.concurrency ?? 1)
  if (options.create !== undefined) await consumers.create(name, options.create, { signal })
  /** One that fails for good ends the others. */
  const failed = new AbortController()
  const over = AbortSignal.any([signal, failed.signal])

  async function work(): Promise<void> {
    let failures = 0
    let sinceMs = clock.now()
    while (!over.aborted) {
      let pulled: PulledEvents
      try {
        pulled = await consumers.pull(name, { leaseMs, signal: over, ...(max === undefined ? {} : { max }) })
        failures = 0
        sinceMs = clock.now()
      } catch (error) {
        if (over.aborted) return
        const isPassing = isGlynError(error) && error.retryable
        if (!isPassing || clock.now() - sinceMs > unreachedMsMax) throw error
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
    /** The lease is lost: somebody else handles these events. */
    const lost = new AbortController()
    let done = 0
    let told = 0
    let telling: Promise<void> = Promise.resolve()
    /** What the cluster does not hear comes again, and is handled again. */
    const tell = (call: () => Promise<void>): Promise<void> => {
      telling = telling.then(call).catch((error: unknown) => {
        if (hasCode(error, 'LEASE_ENDED')) lost.abort(error)
        onError(error, null)
      })
      return telling
    }
    const stop = repeat(clock, renewMs, () => {
      const through = done > told ? events[done - 1]?.id : undefined
      told = done
      return tell(() =>
        through === undefined || done === events.length
          ? consumers.extend(name, lease, { leaseMs })
          : consumers.ack(name, lease, { through }),
      )
    })
    /** The last that is said about the lease: nothing follows it. */
    const end = (call: () => Promise<void>): Promise<void> => {
      stop()
      return tell(call)
    }
    try {
      for (const [place, event] of events.entries()) {
        if (lost.signal.aborted) return
        if (over.aborted) return await end(() => consumers.nack(name, lease, { event: event.id }))
        const idempotencyKey = idempotencyKeyOf(name, event.id, event.metadata[restoreName])
        const call = { event, idempotencyKey, attempt: place === 0 ? attempt : 1 }
        try {
          await runHandler(handler, call, { signal: lost.signal, clock })
        } catch (error) {
          if (lost.signal.aborted) return
          onError(error, event)
          const text = fullMessage(error).slice(0, messageCharactersMax)
          return await end(() =>
            consumers.nack(name, lease, {
              event: event.id,
              error: text === '' ? 'no reason was given' : text,
            }),
          )
        }
        done = place + 1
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
