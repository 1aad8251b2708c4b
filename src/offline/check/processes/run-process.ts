// Runs a process manager over the history, to learn which commands its code sends. Its functions are pure, and nothing
// is sent. Timers do not fire, and no command is rejected.
import type { CommandContext } from '../../../core/aggregate/command.ts'
import type { EventEnvelope } from '../../../core/events/event.ts'
import { eventIdOf, type StoredEvent } from '../../../core/events/record.ts'
import { stringifyStored } from '../../../core/json/deep-json.ts'
import { copyState } from '../../../core/state/own-state.ts'
import { instanceOf } from '../../../readers/process/correlator.ts'
import type { AnyProcess } from '../../../readers/process/define-process.ts'
import { withPersonal } from '../../../readers/process/personal-reads.ts'
import {
  applyStep,
  type InstanceState,
  processAggregate,
  type Reacted,
} from '../../../readers/process/process-aggregate.ts'
import { mayReactTo } from '../../../readers/reactions/reaction.ts'
import { toEventEnvelope } from '../../../store/event-envelope.ts'
import { openScratchDatabase, pagesOf } from '../../history/scratch-database.ts'
import { type CheckContext, deliveredBy, withProgress } from '../context.ts'
import { failuresMax } from '../queries/build-read-model.ts'
import type { Release } from '../release.ts'
import type { PastTimer } from './past-timers.ts'
import { kindOf } from './running-instances.ts'

export interface RunObserver {
  /** Called for each event that has an instance. */
  onInput?(id: string, row: StoredEvent): void
  /** Called for each decision. */
  onStep(step: Reacted, event: EventEnvelope): void
  /** Called for each decision that sets a timer, with the instance after it. */
  onTimers?(step: Reacted, after: Omit<PastTimer, 'name'>): void
  /** Called after an instance's last event. It is null if the code threw. `kinds` counts its events. */
  onInstance?(id: string, instance: InstanceState | null, kinds: ReadonlyMap<string, number>): void
}

/** No timer fires in a replay, so a schedule would seem to owe all its occurrences. */
function owingNothing(instance: InstanceState): InstanceState {
  const owing = Object.entries(instance.timers).flatMap(([name, { every, ...timer }]) =>
    every?.catchUp ? [[name, { ...timer, every: { ...every, catchUp: undefined } }] as const] : [],
  )
  return owing.length === 0
    ? instance
    : { ...instance, timers: { ...instance.timers, ...Object.fromEntries(owing) } }
}

/** Returns the first errors of `correlate` and `react`, by event id. */
export async function runProcess(
  context: CheckContext,
  release: Release,
  process: AnyProcess,
  observer: RunObserver,
): Promise<ReadonlyMap<string, unknown>> {
  const { history, code } = context
  const { filter = {}, name } = process
  const failures = new Map<string, unknown>()
  const fail = (id: string, error: unknown): void =>
    void (failures.size < failuresMax && failures.set(id, error))
  // Sorting the inputs by instance keeps only one state in memory.
  const db = openScratchDatabase()
  try {
    db.exec('pragma journal_mode = off; create table inputs (instance, event); begin')
    const insert = db.prepare('insert into inputs values (?, ?)')
    let inputs = 0
    const correlate = (row: StoredEvent): undefined => {
      if (!mayReactTo(row)) return
      const definition = release.aggregates.get(row.aggregateType)?.definition
      for (const delivered of deliveredBy(release, filter, row)) {
        const event = withPersonal(definition, toEventEnvelope(delivered))
        let instance: string | null = null
        try {
          instance = instanceOf(process, event)
        } catch (error) {
          fail(event.id, error)
        }
        if (instance === null) continue
        observer.onInput?.(instance, row)
        inputs += insert.run(instance, stringifyStored(event)).changes
      }
    }
    const { aggregateTypes } = filter
    await code.each(
      withProgress(
        context,
        `correlating ${name}`,
        history.count(aggregateTypes),
        history.inOrder(aggregateTypes),
      ),
      eventIdOf,
      correlate,
    )

    const aggregate = processAggregate(process)
    let current:
      | { readonly id: string; instance: InstanceState | null; readonly kinds: Map<string, number> }
      | undefined
    const conclude = (): void => current && observer.onInstance?.(current.id, current.instance, current.kinds)
    const react = ({ id, event }: { readonly id: string; readonly event: EventEnvelope }): undefined => {
      if (current?.id !== id) {
        conclude()
        current = { id, instance: copyState(aggregate.emptyState, true) as InstanceState, kinds: new Map() }
      }
      const kind = kindOf(event)
      current.kinds.set(kind, (current.kinds.get(kind) ?? 0) + 1)
      // A node parks the failed event, and the later ones wait behind it.
      if (current.instance === null) return
      let step: { readonly type: string; readonly data?: Reacted }
      try {
        const command = { type: 'React', data: { event, age: 'live' } }
        step = aggregate.handle(owingNothing(current.instance), command, {
          id,
          time: event.time,
        } as CommandContext) as typeof step
        if (step.data === undefined) return
        // A node stores the step as JSON, and continues with what it has stored.
        step = JSON.parse(JSON.stringify(step)) as typeof step
      } catch (error) {
        fail(event.id, error)
        current.instance = null
        return
      }
      const data = step.data as Reacted
      current.instance = applyStep(current.instance, { type: step.type, data, time: event.time })
      observer.onStep(data, event)
      if (data.timers !== undefined)
        observer.onTimers?.(data, { id, instance: current.instance, received: [...current.kinds.keys()] })
    }
    const sorted = pagesOf(
      db.prepare('select instance, event from inputs order by instance, rowid'),
      [],
      ([id, event]: readonly [string, string]) => ({
        id,
        event: JSON.parse(event) as EventEnvelope,
      }),
    )
    await code.each(withProgress(context, `running ${name}`, inputs, sorted), ({ event }) => event.id, react)
    conclude()
    return failures
  } finally {
    db.close()
  }
}
