// Ends an instance for an operator, and waits for the end of one.
import { createCommandSender } from '../../aggregates/command-path.ts'
import { checkPositive, refuseField } from '../../api/input/check-arguments.ts'
import type { FinishedInstance, ProcessesApi, WaitForEndOptions } from '../../api/readers/processes-api.ts'
import type { ReadOptions } from '../../api/readers/queries-api.ts'
import { callTimeoutMs, timeoutMsMax } from '../../api/timeouts.ts'
import type { MemberCalls } from '../../cluster/member-calls.ts'
import { checkName } from '../../core/aggregate/names.ts'
import type { Accepted } from '../../core/aggregate/outcome.ts'
import { GlynError } from '../../core/errors.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import type { EventRouter } from '../../pubsub/event-router.ts'
import { instanceType } from '../../readers/process/process-aggregate.ts'
import { within } from '../../time/waiting.ts'
import { createEndWatch } from './end-watch.ts'
import { type EndRequest, endInStep, type FindEndNeeds, findEnd } from './find-end.ts'

const reasonCharactersMax = 500

export interface InstanceEndsNeeds extends FindEndNeeds {
  readonly eventRouter: Pick<EventRouter, 'subscribe'>
  readonly closed: AbortSignal
  readonly members: MemberCalls
  readonly createCommandId: () => string
}

/** `requireProcess` returns the original name, or throws why the call is not possible. */
export function createInstanceEnds(
  needs: InstanceEndsNeeds,
  requireProcess: (name: string, what: string) => string,
): Pick<ProcessesApi, 'endInstance' | 'waitForEnd'> {
  const { clock, closed, members, partitionOf } = needs
  const send = createCommandSender(needs)
  const watch = createEndWatch(needs.eventRouter, closed)
  const find = (request: EndRequest) => findEnd(needs, request)
  const method = members.method('processes.findEnd', 'closed-in-outage', find, {
    partitionOf: ({ key }) => partitionOf(key),
  })

  /** The requests of one call share its deadline. */
  function begin(process: string, id: string, { timeoutMs = callTimeoutMs, signal }: ReadOptions) {
    checkName('id', id)
    if (checkPositive('timeoutMs', timeoutMs) > timeoutMsMax)
      refuseField(id, 'timeoutMs', timeoutMs, `up to ${timeoutMsMax}`)
    const untilMs = clock.now() + timeoutMs
    const left = () => ({ timeoutMs: Math.max(1, Math.ceil(untilMs - clock.now())), signal })
    const key = { type: instanceType(process), id }
    const ask = (fromSequence: number | null) =>
      method.onLeader(partitionOf(key), { key, fromSequence }, left())
    return { key, untilMs, left, ask }
  }

  return {
    async endInstance(name, id, reason, { run = 1, ...options } = {}) {
      const { key, left, ask } = begin(requireProcess(name, 'ending an instance'), id, options)
      const instance = `instance ${JSON.stringify(id)} of process ${name}`
      if (typeof reason !== 'string' || reason.trim() === '' || reason.length > reasonCharactersMax)
        refuseField(instance, 'reason', reason, `a text of 1 to ${reasonCharactersMax} characters`)
      const command = { type: 'End', data: { run: checkPositive('run', run), reason } }
      const envelope = { aggregate: key, command, commandId: needs.createCommandId(), metadata: {} }
      // An instance never rejects a command.
      const { sequence, events } = (await send(envelope, left())) as Accepted
      if (sequence === 0) throw new GlynError('ENTITY_NOT_FOUND', `there is no ${instance}; check the id`)
      // The instance may restart right after this call has ended it.
      const found = await ask(events.length > 0 ? sequence : null)
      if (found.end === null) {
        const text = `${instance} is in run ${found.run}, not in run ${run}; each restart begins a new run. To end the current one, pass its number (--run ${found.run})`
        throw new GlynError('SEQUENCE_CONFLICT', text, { details: { run: found.run } })
      }
      const { state: _, ...end } = found.end
      return end
    },

    async waitForEnd<State>(name: string, id: string, options: WaitForEndOptions = {}) {
      const { key, untilMs, left, ask } = begin(requireProcess(name, 'waiting for an instance'), id, options)
      const { signal } = options
      let fromSequence =
        options.fromSequence === undefined ? null : checkPositive('fromSequence', options.fromSequence)
      let isParked = false
      let woken = Promise.withResolvers<{ readonly step?: StoredEvent | undefined }>()
      const wake = (): void => woken.resolve({})
      // The watch begins before the first request, so no end falls between the two.
      const stop = watch(id, step => {
        if (step === undefined || step.aggregateType === key.type) woken.resolve({ step })
      })
      signal?.addEventListener('abort', wake)
      try {
        do {
          woken = Promise.withResolvers()
          const found = await ask(fromSequence)
          const { end, sequence } = found
          isParked = found.isParked
          if (end !== null) return end as FinishedInstance<State>
          fromSequence = Math.max(fromSequence ?? 1, sequence + 1)
          const hint = await within(clock, left().timeoutMs, woken.promise)
          signal?.throwIfAborted()
          if (closed.aborted)
            throw new GlynError('SHUTTING_DOWN', 'the node is stopping', { details: { fromSequence } })
          if (hint === undefined) break
          const { step } = hint
          const shown = step !== undefined && step.sequence >= fromSequence ? endInStep(step) : undefined
          if (shown !== undefined) return shown as FinishedInstance<State>
        } while (clock.now() < untilMs)
      } finally {
        stop()
        signal?.removeEventListener('abort', wake)
      }
      const state = fromSequence === 1 ? 'begun' : 'ended'
      const text = `instance ${JSON.stringify(id)} of process ${name} has not ${state} in time`
      if (!isParked) throw new GlynError('TIMEOUT', text, { details: { fromSequence } })
      const advice = `An event of it is parked: glyn-node processes refused ${name} shows the reason; then retry or drop it`
      throw new GlynError('TIMEOUT', `${text}. ${advice}`, { details: { fromSequence, isParked } })
    },
  }
}
