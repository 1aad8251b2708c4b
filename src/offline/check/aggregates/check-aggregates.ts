// Replays every aggregate with the new and the old code, compares the states, and validates the upcast events.
import { applyStored } from '../../../aggregates/aggregate-code.ts'
import type { AnyAggregate } from '../../../core/aggregate/aggregate.ts'
import { aggregateName } from '../../../core/aggregate/aggregate-name.ts'
import { misfitIn } from '../../../core/events/fit-event.ts'
import { eventIdOf, type StoredEvent } from '../../../core/events/record.ts'
import { describeMisfit, misfitOf } from '../../../core/events/upcast.ts'
import { copyState } from '../../../core/state/own-state.ts'
import { createCodeWatch } from '../../doctor/doctor-code.ts'
import { type CheckContext, leftOut, withProgress } from '../context.ts'
import {
  finding,
  formatCount,
  listedIdsMax,
  plural,
  type ReleaseFinding,
  type Subject,
  Tally,
} from '../finding.ts'
import { applyRecipe } from '../recipes.ts'
import { type Redaction, showBriefly, wordsOf } from '../redaction.ts'
import { codeOf, type Definition, hasUnloaded } from '../release.ts'
import { createMisfitCheck } from './check-misfits.ts'
import { createFieldChanges } from './field-changes.ts'
import { StateComparison } from './state-comparison.ts'
import type { StateDifference } from './state-difference.ts'

/** Finds stored events that the new code does not know. It covers the whole history, even with a sample. */
export function checkEventKinds({ next, old, history }: CheckContext): readonly ReleaseFinding[] {
  const byType = Map.groupBy(history.kinds(), ({ aggregateType }) => aggregateType)
  return [...byType].flatMap(([name, kinds]) => {
    const subject: Subject = { kind: 'aggregate', name }
    const aggregate = next.aggregates.get(name)?.definition
    const before = old?.aggregates.get(name)?.definition
    if (aggregate === undefined) {
      if (hasUnloaded(next, 'aggregate')) return []
      const events = plural(
        kinds.reduce((sum, kind) => sum + kind.events, 0),
        'event',
      )
      const text = `the history has ${events} of this type, and the new code does not define it`
      // Events can be appended to a type that has no code.
      if (old !== null && before === undefined)
        return [finding('skipped', 'replay', subject, `${text}, nor does the old code`)]
      return [
        finding(
          'failed',
          'removed',
          subject,
          text,
          'Keep its file. The type of an aggregate cannot be renamed.',
        ),
      ]
    }
    return kinds.flatMap(({ eventType: type, version, events }) => {
      const misfit = misfitOf(aggregate, { type, version })
      if (misfit === null) return []
      const text = `the history has ${plural(events, 'event')} ${describeMisfit(aggregate, { type, version })}`
      if (before !== undefined && misfitOf(before, { type, version }) !== null)
        return [finding('warning', 'replay', subject, `${text}; the old code cannot read them either`)]
      const remedy =
        misfit === 'unknown-type'
          ? `Keep ${type} in \`events\`, or declare its new name: upcast: { ${type}: { to: '…' } }.`
          : `Keep the upcast steps of ${type}.`
      return [finding('failed', 'replay', subject, text, remedy)]
    })
  })
}

/** The replay of one aggregate with one version of the code. It ends at the first failure. */
class Replay {
  state: unknown
  failure: { readonly event: StoredEvent; readonly error: unknown } | null = null
  readonly #aggregate: AnyAggregate
  readonly #apply: typeof applyStored

  constructor(aggregate: AnyAggregate, apply: typeof applyStored) {
    this.#aggregate = aggregate
    this.#apply = apply
    this.state = copyState(aggregate.emptyState, true)
  }

  add(event: StoredEvent): void {
    if (this.failure !== null) return
    try {
      this.state = this.#apply(this.#aggregate, this.state, event)
    } catch (error) {
      this.failure = { event, error }
    }
  }
}

const sameState = 'The new code must derive the same state from the stored events.'

/** The replays of one aggregate with both releases. */
interface Replays {
  readonly next: Replay
  readonly old: Replay | undefined
  readonly comparison: StateComparison
  last: StoredEvent
  /** Describes the first difference before the last command, or is null if there was none. */
  earlier: string | null
}

function describeDifference({ path, before, after }: StateDifference, redaction: Redaction): string {
  const field = path.length === 0 ? '' : ` in the field ${redaction.path(path)}`
  return `${field}${redaction.detail(() => `${showBriefly(before)} becomes ${showBriefly(after)}`)}`
}

export async function checkAggregate(
  context: CheckContext,
  loaded: Definition<AnyAggregate>,
): Promise<readonly ReleaseFinding[]> {
  const { history, redaction } = context
  const { name: type, definition: aggregate } = loaded
  const before = context.old?.aggregates.get(type)?.definition
  const newWords = new Set(wordsOf(codeOf(loaded)))
  const isFormerWord = (word: string): boolean => redaction.isInCode(word) && !newWords.has(word)
  const fields = createFieldChanges([before?.emptyState, aggregate.emptyState], isFormerWord)
  const watch = createCodeWatch(({ keys }) =>
    keys.length === 0 ? 'the state' : `the field ${redaction.path(keys)}`,
  )
  const [throws, threwBefore, differs] = [new Tally(), new Tally(), new Tally()]
  const misfits = createMisfitCheck(loaded, before, redaction)
  const counts = { aggregates: 0, events: 0, unreadable: 0 }
  let current: Replays | undefined
  let differsOnTheWay = false
  const differingIds: string[] = []

  /** Compares the states after the last event. `handle` never sees a state between the events of one command. */
  function compareOnTheWay(replays: Replays): void {
    const { next, old, last, comparison } = replays
    if (old?.failure !== null || next.failure !== null) return
    const found = comparison.afterCommand(old.state, next.state)
    // Later events may mutate the values, so they are described now.
    if (found !== null)
      replays.earlier ??= ` after its event ${last.sequence}${describeDifference(found, redaction)}`
  }

  function conclude(): void {
    if (current === undefined) return
    const { last, next, old, comparison, earlier } = current
    const name = aggregateName({ type, id: last.aggregateId })
    counts.aggregates += 1
    if (next.failure !== null) {
      const { event, error } = next.failure
      // `checkEventKinds` reports events that the code does not know, and `misfits` those that their schema refuses.
      if (misfitOf(aggregate, event) !== null || misfitIn(error) === 'invalid-data') counts.unreadable += 1
      else
        (old?.failure == null ? throws : threwBefore).add(
          () => `${eventIdOf(event)} (${event.type} v${event.version}): ${redaction.error(error)}`,
        )
    } else if (old?.failure === null) {
      const found = comparison.whole(old.state, next.state)
      const where = found === null ? earlier : describeDifference(found, redaction)
      differsOnTheWay ||= found === null && earlier !== null
      if (where !== null) differs.add(() => `${name}${where}`)
      if (where !== null && differingIds.length < listedIdsMax) differingIds.push(last.aggregateId)
    }
    fields.conclude(name, next.failure === null && old?.failure === null ? [old.state, next.state] : [])
  }

  const pages = withProgress(context, `replaying ${type}`, history.count([type]), history.byAggregate(type))
  await context.code.each(pages, eventIdOf, event => {
    if (current?.last.aggregateId !== event.aggregateId) {
      conclude()
      current = {
        last: event,
        next: new Replay(aggregate, watch.apply),
        old: before && new Replay(before, applyStored),
        comparison: new StateComparison(redaction.isInCode, fields.observe),
        earlier: null,
      }
    } else if (current.last.index !== event.index) compareOnTheWay(current)
    current.last = event
    counts.events += 1
    current.next.add(event)
    current.old?.add(event)
    misfits.add(event)
  })
  context.code.run(conclude)

  const ofAll = ({ count }: Tally, total: number): string => `${formatCount(count)} of ${formatCount(total)}`
  const replayText = (tally: Tally): string =>
    `${ofAll(tally, counts.aggregates)} aggregates cannot be replayed, for example at ${tally.example}`
  const findings: ReleaseFinding[] = []
  if (throws.count > 0)
    findings.push(
      finding(
        'failed',
        'replay',
        loaded,
        replayText(throws),
        'Add an upcast step that converts the old events, or correct `apply`.',
      ),
    )
  if (threwBefore.count > 0)
    findings.push(
      finding('warning', 'replay', loaded, `${replayText(threwBefore)}; the old code fails at them too`),
    )
  if (differs.count > 0) {
    const text = `${ofAll(differs, counts.aggregates)} states differ, for example ${differs.example}`
    const remedy = differsOnTheWay
      ? `${sameState}\nCommands are also decided from the states in between, so correct \`apply\`. See ${applyRecipe}.`
      : sameState
    const aggregates = { count: differs.count, ids: differingIds }
    findings.push({ ...finding('failed', 'state', loaded, text, remedy), aggregates })
  }
  findings.push(...fields.findings(loaded, formatCount(counts.aggregates)))
  findings.push(...misfits.findings(counts.events))
  for (const { state, text, remedy } of watch.checks())
    if (state !== 'ok') findings.push(finding(state, 'replay', loaded, text.replace(`${type}: `, ''), remedy))
  const ofSnapshots = watch
    .snapshotChecks()
    .map(({ text, remedy }) =>
      finding('warning', 'state', loaded, text.replace(`${type}: `, ''), `${remedy}.`),
    )
  if (findings.length > 0 || counts.unreadable > 0) return [...findings, ...ofSnapshots]
  if (counts.events === 0 && history.kinds().some(kind => kind.aggregateType === type))
    return [leftOut(context, 'replay', loaded, 'none of its events is in the checked part of the history')]
  const replayed = `replayed ${plural(counts.aggregates, 'aggregate')} with ${plural(counts.events, 'event')}`
  return [
    finding('ok', 'replay', loaded, before === undefined ? replayed : `${replayed}, and no state differs`),
    ...ofSnapshots,
  ]
}
