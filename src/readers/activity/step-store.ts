// Finds and records the steps of one event on the current leader of their instance. A result is encrypted with its derived
// key or with the key of its event, so that it is erased with the people whose data it may hold.

import { isDeepStrictEqual } from 'node:util'
import type { AggregateKey, Metadata } from '../../core/aggregate/command.ts'
import { invariant } from '../../core/assert.ts'
import { isReadablePersonal } from '../../core/events/personal-fields.ts'
import { eventIdOf, type StoredEvent } from '../../core/events/record.ts'
import { parseSealed } from '../../core/events/sealed-data.ts'
import { limits } from '../../core/limits.ts'
import { throttledLog } from '../../time/throttled-log.ts'
import { pause } from '../../time/waiting.ts'
import { retryDelayMs } from '../blame.ts'
import type { Reasons } from '../dead-letters/reasons.ts'
import { reactedType } from '../process/process-aggregate.ts'
import { sendTimeoutMs } from '../process/process-sends.ts'
import type { ReactionEnvironment } from '../reactions/reaction.ts'
import { invalidResult } from './activity-result.ts'
import type { ActivityStep, FoundStep } from './activity-steps.ts'

/** An answer exists only in memory until it is recorded, so its retries are frequent. */
const recordRetryMsMax = 1000

export interface StepStore {
  readonly instance: AggregateKey
  /** Throws like any call to a leader. */
  find(commandId: string): Promise<FoundStep | undefined>
  /**
   * Records the step unless its id has one, and returns the step that won. It retries until the node closes. Throws
   * {@link invalidResult} if the step is too large.
   */
  record(commandId: string, step: ActivityStep, metadata: Metadata): Promise<FoundStep>
  /** Records a step that only notes progress. Throws like any call to a leader. */
  note(commandId: string, progress: Pick<ActivityStep, 'calling' | 'sent'>): Promise<void>
}

/** Stands for the steps of an instance that was removed, which happens only after all its work is done. */
const removed: FoundStep = { input: { type: 'none' }, sequence: 0, metadata: {} }

export function createStepStore(init: {
  readonly environment: ReactionEnvironment
  readonly instance: AggregateKey
  readonly row: StoredEvent
  readonly closed: AbortSignal
}): StepStore {
  const { environment, instance, row, closed } = init
  const { clock, log, reasons, derived } = environment
  const options = { timeoutMs: sendTimeoutMs, signal: undefined }

  /** Unlike the key of the event, a derived key may not have reached this node yet. */
  async function open(step: ActivityStep): Promise<ActivityStep> {
    if (step.derivedKey !== undefined) await derived.fetch(step.derivedKey)
    return openStep(reasons, step)
  }

  return {
    instance,
    async find(commandId) {
      const [found] = await environment.readCommand({ aggregate: instance, commandId }, options)
      if (found === undefined) return undefined
      if (found.type !== reactedType) return removed
      const step = await open(JSON.parse(found.data) as ActivityStep)
      return { ...step, sequence: found.sequence, metadata: JSON.parse(found.metadata) as Metadata }
    },
    async note(commandId, progress) {
      const command = { type: 'Record', data: { input: { type: 'none' }, ...progress } }
      await environment.send({ aggregate: instance, command, commandId, metadata: {} }, options)
    },
    async record(commandId, step, metadata) {
      const key = step.derivedKey ?? (isReadablePersonal(row) ? row.key : undefined)
      const sealed = sealStep(reasons, step, { event: eventIdOf(row), key })
      const isErasable = sealed !== step && (step.derivedKey ?? row.personal) !== undefined
      const mark = isErasable && { erasable: { id: commandId, timeMs: clock.wallTime() } }
      const data = { ...sealed, ...mark }
      checkSize(data, step.sends?.length ?? 0)
      const envelope = { aggregate: instance, command: { type: 'Record', data }, commandId, metadata }
      for (let attempt = 1; ; attempt += 1) {
        try {
          const outcome = await environment.send(envelope, options)
          invariant(outcome.type === 'accepted', 'an instance accepts every step')
          const [event] = outcome.events
          if (event === undefined) return removed
          // If the key was destroyed meanwhile, this node has the only copy of its own commands.
          const winner =
            mark && isDeepStrictEqual(event.data, data)
              ? { ...step, ...mark, ...(key !== undefined && { key }) }
              : await open(event.data as ActivityStep)
          return { ...winner, sequence: event.sequence, metadata: event.metadata }
        } catch (error) {
          closed.throwIfAborted()
          const text = `${instance.type}: a result is not recorded yet, and is retried: ${String(error)}`
          throttledLog(log, clock, text).warn({ event: eventIdOf(row), attempt }, text)
          await pause(clock, Math.min(recordRetryMsMax, retryDelayMs(attempt)), closed)
        }
      }
    },
  }
}

export function checkSize(data: ActivityStep, commands: number): void {
  const bytes = Buffer.byteLength(JSON.stringify(data))
  if (bytes <= limits.dataBytesMax) return
  throw invalidResult(
    `the result has ${commands} commands in ${bytes} bytes; allowed: ${limits.dataBytesMax} bytes. Return them in pages, as { commands, cursor }`,
  )
}

function sealStep(
  reasons: Reasons,
  step: ActivityStep,
  { event, key }: { readonly event: string; readonly key: string | undefined },
): ActivityStep {
  const { sends, cursor, ...rest } = step
  const isEmpty = sends === undefined && cursor === undefined
  if (key === undefined || isEmpty) return step
  const text = reasons.seal(JSON.stringify({ sends, cursor }), { event, key })
  return text === undefined ? { ...rest, isErased: true } : { ...rest, sealed: { event, text } }
}

/** Decrypts a step. If its key is destroyed or not on this node, it has no commands and `isErased` is set. */
export function openStep(reasons: Reasons, step: ActivityStep): ActivityStep {
  const { sealed, ...rest } = step
  if (sealed === undefined) return step
  const text = reasons.open(sealed.text, sealed.event)
  const key = parseSealed(sealed.text)?.keys[0]
  return text === undefined || key === undefined
    ? { ...rest, isErased: true }
    : { ...rest, key, ...(JSON.parse(text) as Partial<ActivityStep>) }
}
