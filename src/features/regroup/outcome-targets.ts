// Finds the target of each stored outcome. An outcome must live beside its target, which it does not name. A misplaced
// rejection would be decided again, and could then take effect.
import { retriesKey, retriesPrefix } from '../../aggregates/outcomes.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import type { CommandRecord } from '../../core/events/record.ts'
import { parseSealed } from '../../core/events/sealed-data.ts'
import { type ActivityStep, activityOf, activityProcess } from '../../readers/activity/activity-steps.ts'
import { openStep } from '../../readers/activity/step-store.ts'
import { createReasons } from '../../readers/dead-letters/reasons.ts'
import type { RefusedCommand } from '../../readers/dead-letters/refused-commands.ts'
import { outputAgainId, outputId, outputPrefix, renewedId } from '../../readers/process/derived-id.ts'
import { processOf, reactedType } from '../../readers/process/process-aggregate.ts'
import { openState } from '../../store/event-cipher.ts'
import type { KeyReader } from '../../store/key-store.ts'

/** The id of the retries of an aggregate. It has the length of the type, and the aggregate's name. */
const retriesPattern = new RegExp(`^${retriesPrefix}(\\d+):(.*)$`, 's')

export class OutcomeTargets {
  /** The original names of the activities that have a step whose key is missing. */
  readonly #unreadable = new Set<string>()
  /** By the outcome's id. The value is null until the target is known. */
  readonly #targets = new Map<string, AggregateKey | null>()
  #hasHashedRetries = false
  #hasRenewedIds = false

  /** Called in the first pass, so that only the commands with a stored outcome are remembered. */
  expect(id: string): void {
    if (retriesPattern.test(id) || this.#targets.has(id)) return
    this.#targets.set(id, null)
    this.#hasHashedRetries ||= id.startsWith(retriesPrefix)
    this.#hasRenewedIds ||= /~|sha256-/.test(id)
  }

  /** The list of refused commands names the target of an operator's next attempt. */
  takeRefusal({ aggregate: { id: process }, events }: CommandRecord): void {
    for (const { type, data } of events) {
      if (type !== 'Refused') continue
      const { entry, attempt, aggregate } = JSON.parse(data) as RefusedCommand
      this.#targets.set(outputAgainId(entry, process, attempt), aggregate)
    }
  }

  /** Called for each record in the second pass. A step names the targets of its commands. */
  take({ aggregate, events, firstSequence, metadata }: CommandRecord, keys: KeyReader): void {
    if (this.#targets.size === 0) return
    if (this.#hasHashedRetries) this.#learn(retriesKey(aggregate).id, aggregate)
    const process = processOf(aggregate.type)
    if (process === undefined) return
    for (const [offset, { type, data }] of events.entries()) {
      if (type !== reactedType || !/"(sends|sealed)"/.test(data)) continue
      const { sends = [] } = this.#open(JSON.parse(data), aggregate.type, keys)
      for (const [ordinal, send] of sends.entries()) {
        const id = outputId(process, aggregate.id, {
          sequence: firstSequence + offset,
          ordinal,
          mark: send.mark,
        })
        this.#learn(id, send.aggregate)
        if (this.#hasRenewedIds) this.#learn(renewedId(id, JSON.parse(metadata)), send.aggregate)
      }
    }
  }

  /** Returns undefined while the target is unknown. It stays so if retention has removed the step. */
  targetOf(id: string): AggregateKey | undefined {
    const [, length, name = ''] = retriesPattern.exec(id) ?? []
    if (length === undefined) return this.#targets.get(id) ?? undefined
    return { type: name.slice(0, Number(length)), id: name.slice(Number(length) + 1) }
  }

  /** Returns the activity that has sent this command, if some of its steps could not be decrypted. */
  unreadableSenderOf(id: string): string | undefined {
    return [...this.#unreadable].find(name => id.startsWith(outputPrefix(activityProcess(name))))
  }

  #learn(id: string, target: AggregateKey): void {
    if (this.#targets.has(id)) this.#targets.set(id, target)
  }

  #open(step: ActivityStep, instanceType: string, keys: KeyReader): ActivityStep {
    const activity = activityOf(instanceType)
    if (activity === undefined || step.sealed === undefined) return step
    if (parseSealed(step.sealed.text)?.keys.some(id => keys.find(id) === undefined))
      this.#unreadable.add(activity)
    const cipher = { sealState: () => undefined, openState: openState.bind(undefined, keys) }
    return openStep(
      createReasons(cipher, () => true),
      step,
    )
  }
}
