// Decides whether the new code understands the stored state of a running instance. See `instance-trial.ts` for the five
// states that it compares.
import { versionOf } from '../../../readers/process/define-migrations.ts'
import { isRecord, ownPart } from '../aggregates/state-difference.ts'
import type { InstanceFault, Outcome, Trial, TrialSetting } from './instance-trial.ts'
import { effectOf, isSameEffect } from './probes.ts'

/** The number of renames that are tried for one process manager. */
const renamesMax = 20_000

/** Returns a function that finds the most certain fault of an instance, or null. */
export function createStateJudge(setting: TrialSetting): (trial: Trial) => InstanceFault | null {
  const { context, sides, changes } = setting
  const { redaction } = context
  const isMigrated = versionOf(sides.next.process) > versionOf(sides.old.process)
  const fault = (what: string, isCertain: boolean, detail: () => string): InstanceFault => ({
    check: 'instances',
    what,
    isCertain,
    detail,
  })
  let renames = 0

  /** Looks for a word of the stored state whose replacement makes the new code act as the old one. */
  function findRename({ probe, storedOld }: Outcome, state: unknown): string | null {
    const text = JSON.stringify(state) ?? 'null'
    const words = new Set([...text.matchAll(/"(\w+)"/g)].map(([, word = '']) => word))
    for (const from of [...words].filter(word => changes.removed.has(word)))
      for (const to of changes.added) {
        renames += 1
        if (renames > renamesMax) return null
        const effect = effectOf(
          probe.calls.next,
          text.replaceAll(`"${from}"`, () => `"${to}"`),
        )
        if (isSameEffect(effect, storedOld)) return `${from}, which the new code calls ${to}`
      }
    return null
  }

  return ({ views, outcomes, timers }) => {
    const shape = findShapeChange(
      views.replayNew?.state,
      views.handedOver?.state,
      views.storedNew.state,
      redaction.isInCode,
    )
    const hasShapeChanged = shape !== null && views.replayNew !== null && views.handedOver !== null
    const describeShape = (): string =>
      hasShapeChanged
        ? `, whose state ${shape.isMissing ? 'lacks' : 'has another type in'} ${shape.path.length === 0 ? 'its value' : `the field ${redaction.path(shape.path)}`}`
        : ''
    const all = [...outcomes, ...timers.flatMap(({ firing }) => firing ?? [])]

    // `checkWaiting` reports a timer that throws.
    for (const { probe, storedOld, storedNew, replayNew, handedOver } of outcomes) {
      if (storedNew.type !== 'threw' || storedOld.type === 'threw' || replayNew?.type !== 'acted') continue
      // The new code may throw only because an invented input has no data.
      const isCertain = probe.source === 'event' || handedOver?.type === 'threw'
      if (isCertain)
        return fault(
          'would make the new code throw',
          true,
          () => `${describeShape()}, at ${probe.label}: ${redaction.error(storedNew.error)}`,
        )
    }

    let doubt: InstanceFault | null = null
    for (const outcome of all) {
      const { probe, storedOld, storedNew, replayOld, replayNew, handedOver } = outcome
      if (storedOld.type === 'threw' || storedNew.type === 'threw' || isSameEffect(storedOld, storedNew))
        continue
      if (replayOld?.type !== 'acted' || replayNew?.type !== 'acted' || handedOver?.type !== 'acted') continue
      const isIntentSame = isSameEffect(replayOld, replayNew)
      const isMisread =
        views.handedOver !== null &&
        !isSameEffect(handedOver, replayNew) &&
        !isSameState(views.handedOver.state, views.replayNew?.state)
      const detail = (): string => `${describeShape()}, at ${probe.label}`
      if (isIntentSame && isMisread) return fault(actsDifferently, true, detail)
      const rename = isIntentSame ? findRename(outcome, views.storedNew.state) : null
      if (rename !== null)
        return fault(actsDifferently, true, () => `, whose state has ${rename}, at ${probe.label}`)
      // A migration often cannot know what a replay knows, and then its author has chosen a default.
      if (isMisread && !isMigrated && !isSameEffect(handedOver, replayOld))
        doubt ??= fault('would act neither as under the old code nor as new instances do', false, detail)
    }
    // A schema states which shapes the new code accepts, and the instance has passed it.
    if (hasShapeChanged && sides.next.process.stateSchema === undefined)
      return fault('would not have the shape of state that new instances have', false, describeShape)
    return doubt
  }
}

const actsDifferently = 'would take other actions under the new code'

const isSameState = (a: unknown, b: unknown): boolean => JSON.stringify(a) === JSON.stringify(b)

interface ShapeChange {
  readonly path: readonly PropertyKey[]
  /** False if the value has another type. */
  readonly isMissing: boolean
}

const typeOf = (value: unknown): string => (Array.isArray(value) ? 'array' : typeof value)

/** Returns the first part of the new replay's state that both other states lack, or have with another type. */
function findShapeChange(
  expected: unknown,
  handedOver: unknown,
  stored: unknown,
  isFieldName: (key: string) => boolean,
): ShapeChange | null {
  if (expected === undefined) return null
  if (handedOver === undefined) return stored === undefined ? { path: [], isMissing: true } : null
  // Null stands for a value of any type that is not known yet.
  if (expected === null || handedOver === null) return null
  if (typeOf(expected) !== typeOf(handedOver))
    return typeOf(stored) === typeOf(handedOver) ? { path: [], isMissing: false } : null
  if (typeof expected !== 'object' || typeof stored !== 'object' || stored === null) return null
  for (const [key, part] of Object.entries(expected)) {
    const others = [ownPart(handedOver as object, key), ownPart(stored, key)] as const
    // An item or a key that is data may be absent without a change of shape.
    if (others.includes(undefined) && !(isRecord(expected) && isFieldName(key))) continue
    const found = findShapeChange(part, ...others, isFieldName)
    if (found !== null)
      return { ...found, path: [Array.isArray(expected) ? Number(key) : key, ...found.path] }
  }
  return null
}
