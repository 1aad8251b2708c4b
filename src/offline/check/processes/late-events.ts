// Names the events that release 0.13.0 ignored after the end of an instance, and that are now parked. That release parked
// only the types that had begun an instance.
import type { CommandContext } from '../../../core/aggregate/command.ts'
import type { EventEnvelope } from '../../../core/events/event.ts'
import type { AnyProcess } from '../../../readers/process/define-process.ts'
import { emptyInstance, processAggregate } from '../../../readers/process/process-aggregate.ts'
import { StepRefusal } from '../../../readers/process/step-refusal.ts'
import { finding, type ReleaseFinding } from '../finding.ts'
import type { Definition } from '../release.ts'
import { idOf } from './probes.ts'
import type { RunObserver } from './run-process.ts'

const triesPerKind = 20

/** Observes a replay, and tries its events on an ended instance. */
export function watchLateEvents(process: Definition<AnyProcess>, inner: RunObserver | undefined) {
  const { definition } = process
  const { handle } = processAggregate(definition)
  const tries = new Map<string, number>()
  const parkedTypes = new Map<string, string>()
  const startKinds = new Set<string | undefined>()
  let hasEnd = false

  function isParked(event: EventEnvelope): boolean {
    const ended = { ...emptyInstance(definition), sequence: 1, ended: true, startedBy: 'another type' }
    const context = { id: idOf(definition, event), time: event.time } as CommandContext
    try {
      handle(ended, { type: 'React', data: { event, age: 'live' } }, context)
      return false
    } catch (error) {
      // The replay itself reports any other failure.
      return error instanceof StepRefusal
    }
  }

  const observer: RunObserver = {
    ...inner,
    onStep(step, event) {
      inner?.onStep(step, event)
      hasEnd ||= step.ended === true
      const kind = `${event.aggregate.type}/${event.type}`
      const count = tries.get(kind) ?? 0
      if (definition.restartOn !== undefined || count === triesPerKind) return
      tries.set(kind, count + 1)
      if (isParked(event)) parkedTypes.set(kind, event.type)
    },
    onInstance(id, instance, kinds) {
      inner?.onInstance?.(id, instance, kinds)
      startKinds.add(instance?.startedBy)
    },
  }

  function findings(): readonly ReleaseFinding[] {
    const types = [...parkedTypes].flatMap(([kind, type]) => (startKinds.has(kind) ? [] : type))
    if (!hasEnd || types.length === 0) return []
    const text = `parks ${types.join(', ')} after the end of an instance, where release 0.13.0 ignored such an event`
    const remedy = `If it cannot begin another run, add harmlessAfterEnd: { events: ['${types.join("', '")}'] }.`
    return [finding('warning', 'process', process, text, remedy)]
  }

  return { observer, findings }
}
