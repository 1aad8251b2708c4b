// The `doctor` checks of the history. They find event kinds that no aggregate defines and, with --deep, replay all
// aggregates and verify the hash chains.

import { setImmediate as turn } from 'node:timers/promises'
import { type MisfitDetails, misfitDetailsOf } from '../../aggregates/aggregate-code.ts'
import type { AggregateBinding } from '../../aggregates/aggregate-host.ts'
import type { SnapshotDifference } from '../../api/status/inspection.ts'
import { type ClusterSettings, recordedGrouping } from '../../cluster/cluster-state.ts'
import { foldController } from '../../cluster/controller/fold-controller.ts'
import { readClusterSettings } from '../../cluster/node-settings.ts'
import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { explainRegrouping, fitsRecord, groupingOf, mayRegroup } from '../../core/aggregate/grouping.ts'
import { isForReaders } from '../../core/aggregate/system-types.ts'
import { isLikeSealed } from '../../core/events/sealed-data.ts'
import { hasDependencyText } from '../../core/foreign-texts/dependencies.ts'
import { HistoryOffloaded } from '../../core/history/history-offloaded.ts'
import { controllerPartition, partitionOf } from '../../core/partitions/partition-of.ts'
import { copyState } from '../../core/state/own-state.ts'
import { counted } from '../../core/text/counted.ts'
import { coverageProblems, uncoveredKinds } from '../../diagnosis/history-coverage.ts'
import { differenceOf } from '../../diagnosis/inspection/rebuild-snapshot.ts'
import type { StoreReader } from '../../store/sqlite/reader/open-store-reader.ts'
import { verifyLog } from '../../store/verify-log.ts'
import {
  type DoctorCheck,
  type DoctorOptions,
  notOk,
  ok,
  replaceDamagedNode,
  textOf,
} from './doctor-check.ts'
import { type CodeWatch, createCodeWatch } from './doctor-code.ts'

/** The last index to check in each partition. */
export type EndIndexes = ReadonlyMap<number, number>

type Bindings = ReadonlyMap<string, AggregateBinding>

/** The maximum number of aggregates or differences that a message lists. */
const listedMax = 10
const pageEvents = 1000
const pageAggregates = 500
/** The clock is considered wrong if it is further behind the newest event than this. */
const skewMsMax = 5000

export function checkCoverage(
  store: StoreReader,
  { bindings, options }: { readonly bindings: Bindings; readonly options: DoctorOptions },
): DoctorCheck[] {
  const kinds = uncoveredKinds(store, bindings)
  if (kinds.length === 0) {
    const found = store.eventKinds().filter(isForReaders)
    const events = found.reduce((sum, kind) => sum + kind.events, 0)
    const unchecked = [...new Set(found.map(({ aggregateType }) => aggregateType))].filter(
      type => bindings.get(type)?.definition.events === undefined,
    )
    const text = `${counted(events, 'event')} of ${counted(found.length, 'kind')}`
    return [
      ok(
        'history',
        unchecked.length === 0
          ? `${text}, all known to the code`
          : `${text}; not checked: the event types of ${unchecked.join(', ')}, whose file has no \`events\` list`,
      ),
    ]
  }
  // An application that embeds a node passes its aggregates in code, where `doctor` cannot see them.
  const isEmbedded = options.configDirectory === null
  return coverageProblems(kinds, bindings).map(problem =>
    notOk('history', problem, {
      state: isEmbedded ? 'warning' : 'failed',
      remedy:
        'deploy the missing or newer aggregate file, and restart the node; `glyn-node events <type> <id>` shows the events',
      details: { kinds },
    }),
  )
}

/** Finds the types whose `grouped` contradicts their stored events. */
export function checkGrouping(store: StoreReader, bindings: Bindings): DoctorCheck[] {
  const lastIndex = store.recover().find(({ partition }) => partition === controllerPartition)?.lastIndex ?? 0
  const { state } = foldController(store.log(controllerPartition), lastIndex)
  const settings = state.settings ?? readClusterSettings(store)
  const partitions = settings?.partitions
  if (mayRegroup(partitions)) return []
  const stored = new Set(store.eventKinds().map(({ aggregateType }) => aggregateType))
  return [...bindings].flatMap(([type, { definition }]) => {
    const recorded = (settings && recordedGrouping(settings, type)) ?? false
    if (!stored.has(type) || fitsRecord(groupingOf(definition), recorded)) return []
    const { what, todo } = explainRegrouping(groupingOf(definition), recorded, { partitions })
    return [notOk('history', `${type} ${what}`, { remedy: todo })]
  })
}

const settingsOf = (store: StoreReader, controllerIndex: number): ClusterSettings | undefined =>
  foldController(store.log(controllerPartition), controllerIndex).state.settings ?? readClusterSettings(store)

export function checkClock(store: StoreReader, nowMs: number): DoctorCheck {
  let newest = 0
  for (const { partition, lastIndex } of store.recover()) {
    const range = { afterIndex: Math.max(0, lastIndex - 5), throughIndex: lastIndex, limit: 1000 }
    for (const { timeMs } of store.readPartition(partition, range).events) newest = Math.max(newest, timeMs)
  }
  const now = new Date(nowMs).toISOString()
  if (newest <= nowMs + skewMsMax) return ok('clock', now)
  const ahead = Math.round((newest - nowMs) / 1000)
  return notOk('clock', `the time is ${now}, but the newest event is dated ${ahead} s later`, {
    remedy: 'synchronise the clocks of all machines with NTP; an event gets its timestamp from the leader',
  })
}

/** Verifies every entry of every partition, up to the index in `ends`. */
export async function checkChains(
  store: StoreReader,
  { options, ends }: { readonly options: DoctorOptions; readonly ends: EndIndexes },
): Promise<DoctorCheck[]> {
  const checks: DoctorCheck[] = []
  const faults = store.check()
  // A node abandons the pages of a damaged cache when it rebuilds that cache.
  if (faults.length > 0 && faults.every(message => hasDependencyText({ message }, 'abandonedPage')))
    checks.push(
      notOk('database', 'SQLite finds abandoned pages, which can hide further damage from this check', {
        state: 'warning',
        remedy: 'stop the node, run `sqlite3 glyn.db vacuum`, and repeat this check',
        details: { faults },
      }),
    )
  else if (faults.length > 0)
    checks.push(
      notOk('database', `SQLite reports damage: ${faults.slice(0, 3).join('; ')}`, {
        remedy: replaceDamagedNode,
        details: { faults },
      }),
    )
  else checks.push(ok('database', 'SQLite finds nothing wrong with the file'))
  const total = [...ends.values()].reduce((sum, end) => sum + end, 0)
  let done = 0
  const broken: { readonly partition: number; readonly index: number; readonly reason: string }[] = []
  for (const [partition, throughIndex] of ends) {
    const steps = verifyLog(store.log(partition), { throughIndex })
    for (;;) {
      const step = steps.next()
      if (step.done === true) {
        if (step.value !== null) broken.push({ partition, ...step.value })
        break
      }
      options.onProgress?.({ what: 'verifying', done: done + step.value, total })
      await turn()
    }
    done += throughIndex
  }
  if (broken.length === 0)
    checks.push(
      ok(
        'hash chains',
        `${counted(total, 'entry', 'entries')} of ${counted(ends.size, 'partition')} are intact`,
      ),
    )
  for (const { partition, index, reason } of broken)
    checks.push(
      notOk('hash chains', `partition ${partition}, index ${index}: ${reason}`, {
        remedy: replaceDamagedNode,
        details: { partition, index },
      }),
    )
  const archived = store.archivedEntries()
  if (archived > 0)
    checks.push(
      ok(
        'archived events',
        `the events of ${counted(archived, 'entry', 'entries')} are offloaded to the archive; check them with \`glyn-node backup verify <archive>\``,
      ),
    )
  const indexes = await checkBlocks(store, options)
  return indexes === null ? checks : [...checks, indexes]
}

/** Returns null if no events are compressed. */
async function checkBlocks(store: StoreReader, options: DoctorOptions): Promise<DoctorCheck | null> {
  const steps = store.checkBlocks()
  let blocks = 0
  for (let step = steps.next(); ; step = steps.next()) {
    if (step.done === true) {
      const faults = step.value
      if (faults.length > 0)
        return notOk('compressed events', `their indexes are damaged: ${faults.slice(0, 3).join('; ')}`, {
          remedy: replaceDamagedNode,
          details: { faults },
        })
      return blocks === 0
        ? null
        : ok('compressed events', `the indexes of ${counted(blocks, 'block')} are complete`)
    }
    blocks = step.value.done
    options.onProgress?.({ what: 'verifying', ...step.value })
    if (blocks % 20 === 0) await turn()
  }
}

interface ReplayFailure extends MisfitDetails {
  readonly aggregate: AggregateKey
  readonly reason: string
}

/** Replays every aggregate of a loaded type from its first event, and compares its snapshot with the replayed state. */
export async function checkReplay(
  store: StoreReader,
  input: { readonly bindings: Bindings; readonly options: DoctorOptions; readonly ends: EndIndexes },
): Promise<DoctorCheck[]> {
  const { bindings, options, ends } = input
  const settings = settingsOf(store, ends.get(controllerPartition) ?? 0)
  const total = store
    .eventKinds()
    .filter(({ aggregateType }) => bindings.has(aggregateType))
    .reduce((sum, kind) => sum + kind.events, 0)
  const found = { aggregates: 0, events: 0, sealed: 0, elsewhere: 0, stale: 0, snapshots: 0 }
  const misfits: ReplayFailure[] = []
  const differences: SnapshotDifference[] = []
  const code = createCodeWatch()
  for (const [type, binding] of bindings) {
    const grouping = (settings && recordedGrouping(settings, type)) ?? false
    let after: AggregateKey | undefined
    for (;;) {
      const page = store.aggregates({
        type,
        limit: pageAggregates,
        commitIndexOf: partition => ends.get(partition) ?? 0,
        ...(after === undefined ? {} : { after }),
      })
      for (const key of page) {
        found.aggregates += 1
        const partition = partitionOf(key, settings?.partitions ?? 1, grouping)
        const replayed = replay(store, { key, binding, partition, ends, code })
        found.events += replayed.events
        if (replayed.isSealed) found.sealed += 1
        if (replayed.isElsewhere === true) found.elsewhere += 1
        if (replayed.misfit !== null) misfits.push(replayed.misfit)
        differences.push(...replayed.differences)
        if (replayed.snapshot !== 'none') found.snapshots += 1
        if (replayed.snapshot === 'stale') found.stale += 1
        if (found.aggregates % 100 === 0) await turn()
        options.onProgress?.({ what: 'replaying', done: Math.min(found.events, total), total })
      }
      after = page.at(-1)
      if (page.length < pageAggregates) break
    }
  }
  return [
    ...replayChecks(found, misfits),
    ...code.checks(),
    ...snapshotChecks(found, differences),
    ...code.snapshotChecks(),
  ]
}

function replay(
  store: StoreReader,
  work: {
    readonly key: AggregateKey
    readonly binding: AggregateBinding
    readonly partition: number
    readonly ends: EndIndexes
    readonly code: CodeWatch
  },
): {
  readonly events: number
  readonly misfit: ReplayFailure | null
  readonly differences: readonly SnapshotDifference[]
  readonly snapshot: 'none' | 'current' | 'stale'
  /** The replay stopped at an encrypted event. */
  readonly isSealed: boolean
  /** The replay stopped because old events of the aggregate are offloaded to the archive. */
  readonly isElsewhere?: boolean
} {
  const { key, binding, partition, ends, code } = work
  const { definition, definitionId } = binding
  const aggregate = { type: key.type, id: key.id }
  const stored = store.latestSnapshot(aggregate)
  const isCurrent = stored?.definition === definitionId && definition.snapshotEvery !== undefined
  const snapshot = stored === undefined ? 'none' : isCurrent ? 'current' : 'stale'
  const differences: SnapshotDifference[] = []
  let state: unknown = copyState((definition as AnyAggregate).emptyState, true)
  let events = 0
  const throughIndex = ends.get(partition) ?? 0
  try {
    for (;;) {
      const range = { partition, fromSequence: events + 1, throughIndex, limit: pageEvents }
      const page = store.readAggregate(aggregate, range)
      for (const event of page) {
        // `doctor` does not load keys, so it cannot replay encrypted events.
        if (isLikeSealed(event.data)) {
          const isCompared = !isCurrent || (stored !== undefined && stored.sequence <= events)
          return {
            events,
            misfit: null,
            differences,
            snapshot: isCompared ? snapshot : 'none',
            isSealed: true,
          }
        }
        state = code.apply(definition, state, event)
        events = event.sequence
        if (isCurrent && stored?.sequence === events) differences.push(...differenceOf(stored, state))
      }
      if (page.length < pageEvents) break
    }
    return { events, misfit: null, differences, snapshot, isSealed: false }
  } catch (error) {
    if (error instanceof HistoryOffloaded)
      return { events, misfit: null, differences, snapshot: 'none', isSealed: false, isElsewhere: true }
    const location = misfitDetailsOf(error)
    // Event data that is not valid JSON is corrupt. The hash chain check locates the damage.
    if (error instanceof SyntaxError)
      return {
        events,
        misfit: { aggregate, ...damaged, sequence: events + 1, reason: textOf(error) },
        differences,
        snapshot,
        isSealed: false,
      }
    if (location === undefined) throw error
    return {
      events,
      misfit: { aggregate, ...location, reason: textOf(error) },
      differences,
      snapshot,
      isSealed: false,
    }
  }
}

const damaged = { misfit: 'apply-failed', eventType: 'damaged', version: 0 } as const

function replayChecks(
  found: {
    readonly aggregates: number
    readonly events: number
    readonly sealed: number
    readonly elsewhere: number
  },
  misfits: readonly ReplayFailure[],
): DoctorCheck[] {
  const text = `${counted(found.aggregates, 'aggregate')}, ${counted(found.events, 'event')}`
  const sealed =
    found.sealed === 0 ? '' : `; ${counted(found.sealed, 'aggregate')} only up to the first encrypted event`
  const elsewhere =
    found.elsewhere === 0
      ? ''
      : `; ${counted(found.elsewhere, 'aggregate')} skipped, because old events are offloaded to the archive`
  if (misfits.length === 0) return [ok('replay', `${text}: all of them can be read${sealed}${elsewhere}`)]
  const named = misfits.slice(0, listedMax)
  const lines = named.map(
    ({ aggregate, sequence, eventType, version, reason }) =>
      `${aggregateName(aggregate)}, event ${sequence} (${eventType} v${version}): ${reason}`,
  )
  const more = misfits.length > named.length ? `; and ${misfits.length - named.length} more` : ''
  return [
    notOk('replay', `${counted(misfits.length, 'aggregate')} cannot be read: ${lines.join('; ')}${more}`, {
      remedy:
        'fix the aggregate file or deploy the newer one, and restart the node; these aggregates are quarantined until then',
      details: { count: misfits.length, first: named },
    }),
  ]
}

function snapshotChecks(
  found: { readonly snapshots: number; readonly stale: number },
  differences: readonly SnapshotDifference[],
): DoctorCheck[] {
  const stale =
    found.stale === 0 ? '' : `; ${found.stale} from other code, which are ignored and rebuilt automatically`
  if (differences.length === 0)
    return [ok('snapshots', `${found.snapshots - found.stale} match their events${stale}`)]
  const named = differences.slice(0, listedMax)
  const lines = named.map(
    ({ aggregate, sequence, found: was, replayed }) =>
      `${aggregateName(aggregate)}, sequence ${sequence}: ${was}, but the replay gives ${replayed}`,
  )
  return [
    notOk('snapshots', `${differences.length} do not match their events: ${lines.join('; ')}`, {
      remedy:
        'glyn-node snapshot rebuild <type>; also find out why apply, or a package that it uses, now gives a different state',
      details: { count: differences.length, first: named },
    }),
  ]
}
