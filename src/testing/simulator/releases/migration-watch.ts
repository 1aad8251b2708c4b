// Checks the versions and migrations of process managers against the committed log. The expected result of a migration
// is computed here from the definitions, without the code that nodes use for it.

import { isDeepStrictEqual } from 'node:util'
import { aggregateName } from '../../../core/aggregate/aggregate-name.ts'
import type { StoredEvent } from '../../../core/events/record.ts'
import type { Position } from '../../../core/history/position.ts'
import { toJson } from '../../../core/json/json.ts'
import { listOf } from '../../../readers/process/actions.ts'
import {
  type ProcessMigration,
  versionOf,
  type WaitingTimer,
} from '../../../readers/process/define-migrations.ts'
import type { InstanceState, Reacted } from '../../../readers/process/instance-state.ts'
import { type InstanceTimer, storedSend } from '../../../readers/process/instance-timers.ts'
import { showTime, timeOf } from '../../../readers/process/move-timer.ts'
import { processOf, reactedType } from '../../../readers/process/process-aggregate.ts'
import type { AggregateHistory, CommitOracle } from '../checks/commit-oracle.ts'
import type { TraceSubject } from '../trace.ts'
import type { ProcessRelease } from './releases.ts'
import type { Rollouts } from './rollouts.ts'

export interface MigrationWatch {
  /** The rows of one command were committed. */
  committed(history: AggregateHistory, rows: readonly StoredEvent[]): void
  /** The number of stored migrations. */
  count(): number
}

export function createMigrationWatch(init: {
  /** All releases, oldest first. */
  readonly releases: readonly ProcessRelease[]
  readonly oracle: () => CommitOracle
  readonly rollouts: Pick<Rollouts, 'findMemberWithout'>
  readonly isRestored: (position: Position) => boolean
  readonly violated: (text: string, about: TraceSubject) => void
}): MigrationWatch {
  /** The version at which each leader has decided, by process, partition and term. */
  const decidedAt = new Map<string, number>()
  let count = 0

  /** A leader keeps its code for its whole term, so it must bring every instance to the same version first. */
  function findWrongVersion(
    process: string,
    { partition, index }: StoredEvent,
    version: number,
  ): string | null {
    const key = `${process} ${partition} ${init.oracle().log(partition)[index - 1]?.entry.term}`
    const earlier = decidedAt.get(key)
    decidedAt.set(key, version)
    if (earlier !== undefined)
      return earlier === version
        ? null
        : `a step has version ${version}, and one of the same leader has ${earlier}`
    const member = version === 1 ? undefined : init.rollouts.findMemberWithout(process, version)
    return member === undefined ? null : `a step has version ${version}, which ${member} has never loaded`
  }

  function findWrongMigration(
    name: string,
    { aggregateId: id, timeMs }: StoredEvent,
    step: Reacted,
    before: InstanceState,
    after: InstanceState,
  ): string | null {
    const [from, to] = [versionOf(before), versionOf(after)]
    if (to <= from) return `it was migrated from version ${from} to ${to}`
    if (step.sends !== undefined || step.timers?.some(({ moved }) => moved === undefined))
      return 'its migration sends commands or sets timers'
    // A timer that is dropped as too late depends on the time, which the model below does not have.
    if (step.over !== undefined) return null
    const process = init.releases.flat().findLast(one => one.name === name && versionOf(one) === to)
    // The state of such an instance depends on the `emptyState` of the code, and so may its timers.
    if (process === undefined || before.hasEmptyState === true) return null
    const migrations: readonly ProcessMigration[] = process.migrations ?? []
    const expected = migrations
      .filter(migration => migration.to > from)
      .reduce((content, migration) => migrated(content, migration, id, timeMs), contentOf(before))
    const found = contentOf(after)
    // `ReactionWatch` checks that a moved or added timer fires.
    const compared = step.timers === undefined ? (content: Content) => content : withoutTimes
    if (isDeepStrictEqual(compared(found), compared(expected))) return null
    return `its migration to version ${to} left ${JSON.stringify(found)}, and not ${JSON.stringify(expected)}`
  }

  return {
    count: () => count,
    committed({ key, states }, rows) {
      const process = processOf(key.type)
      if (process === undefined || init.releases.length === 1) return
      if (!init.releases[0]?.some(({ name }) => name === process)) return
      for (const row of rows) {
        if (row.type !== reactedType || init.isRestored(row)) continue
        const step = JSON.parse(row.data) as Reacted
        const [before, after] = states.slice(row.sequence - 1) as [InstanceState, InstanceState]
        // Queueing an input, dropping it and passing it over after the end need no migration.
        if (step.waits !== undefined || step.input.type === 'none' || (before.ended && after.ended)) continue
        const isMigration = step.input.type === 'migration'
        if (isMigration) count += 1
        const wrong =
          findWrongVersion(process, row, versionOf(after)) ??
          (isMigration ? findWrongMigration(process, row, step, before, after) : null)
        const about = { partition: row.partition, aggregate: aggregateName(key) }
        if (wrong !== null) init.violated(`process ${process}, instance ${key.id}: ${wrong}`, about)
      }
    },
  }
}

/** What a migration may change, or must keep. */
interface Content {
  readonly state: unknown
  readonly timers: Readonly<
    Record<string, Pick<InstanceTimer, 'sends' | 'setBy' | 'every' | 'skip' | 'dueMs'>>
  >
}

const contentOf = ({ state, timers }: InstanceState): Content =>
  toJson(
    {
      state,
      timers: Object.fromEntries(
        Object.entries(timers).map(([name, { sends, setBy, every, skip, dueMs }]) => [
          name,
          { sends, setBy, every, skip, dueMs },
        ]),
      ),
    },
    'the instance',
  ) as Content

const withoutTimes = ({ state, timers }: Content): unknown => [
  state,
  Object.fromEntries(Object.entries(timers).map(([name, { sends }]) => [name, sends])),
]

const waitingTimer = (name: string, timer: InstanceTimer): WaitingTimer => ({
  name: name.startsWith('#') ? null : name,
  sends: timer.sends.map(one => ({ type: 'send', ...one })),
  isRecurring: timer.every !== undefined,
  ...showTime(timeOf(timer)),
})

function migrated(old: Content, migration: ProcessMigration, id: string, timeMs: number): Content {
  const state =
    migration.state === undefined ? old.state : toJson(migration.state(old.state as never, { id }), 'state')
  const timers = Object.entries(old.timers).flatMap(([name, timer]): [string, InstanceTimer][] => {
    const change = migration.timer?.(waitingTimer(name, timer), { id, state })
    if (change === 'cancel') return []
    const sends = listOf<InstanceTimer['sends'][number]>(change?.sends ?? timer.sends).map(
      ({ aggregate, command }) => ({
        aggregate,
        command,
      }),
    )
    return [[change?.name ?? name, { ...timer, sends }]]
  })
  const waiting = timers.map(([name, timer]) => waitingTimer(name, timer))
  for (const action of listOf(migration.addTimers?.({ id, state, timers: waiting }))) {
    const { name, sends, moment, every: schedule, delayMs } = action
    const dueMs = moment?.atMs ?? timeMs + delayMs
    const due = schedule === undefined ? { dueMs } : { every: { schedule, turnMs: dueMs } }
    timers.push([name ?? '', { sends: sends.map(storedSend), setBy: 0, ...due }])
  }
  return toJson({ state, timers: Object.fromEntries(timers) }, 'the instance') as Content
}
