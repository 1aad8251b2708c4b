// Applies the retention rules to expired events in the partitions that this node leads. Blocked events stay in memory
// and are retried every round. Progress is recorded in the log, so that the next leader resumes there.
import type { AggregateHost } from '../../aggregates/aggregate-host.ts'
import { type ClusterState, levelForRemovals } from '../../cluster/cluster-state.ts'
import { type Clock, runningTime } from '../../core/clock.ts'
import { messageOf } from '../../core/errors.ts'
import type { Log } from '../../core/log.ts'
import type { StoredEvent } from '../../core/record.ts'
import { ownIdPrefix } from '../../core/system-types.ts'
import type { RaftEngine } from '../../replication/raft-engine.ts'
import { readWithFetch } from '../../store/read-with-fetch.ts'
import type { LocalStore } from '../../store/store.ts'
import { nextTurn } from '../../time/waiting.ts'
import { createWaker } from '../../time/waker.ts'
import type { Blocker } from './blocker.ts'
import {
  noProgress,
  type RetentionScanned,
  type RetentionState,
  type RuleProgress,
  type RuleUpdate,
  retentionKey,
  scannedEventType,
} from './retention-aggregate.ts'
import type { BlockedEvent, RetentionRule } from './retention-rules.ts'

const roundMsMin = 1000
const roundMsMax = 60_000
/** The pause between rounds when there are no rules. A reloaded file may add one. */
const idleMs = 10_000
/** A reader that is only about to save its checkpoint blocks a removal for less than this. */
const briefBlockMs = 15_000
/** The fraction of `keepFor` by which a removal may be late. */
const precision = 1 / 100
/**
 * While events wait to expire, the partition's age is recorded at least this often. Unrecorded age is lost with the
 * leadership.
 */
const ageMsMax = 3_600_000
/** One scan step blocks the node for a few milliseconds. */
const entriesPerStep = 5000
const eventsPerStep = 1000
const eventsAtOnce = 50
/** The maximum number of blocked events per rule and partition. Later events wait behind them. */
const blockedMax = 200
/** The maximum number of entries without matches that the next leader scans again. */
const unwrittenEntriesMax = 50_000

/** Expired events whose removal is blocked. */
export interface BlockedRemoval {
  /** See {@link RetentionRule}. */
  readonly owner: string
  /** The aggregate that has waited longest, or null if the partition cannot be scanned. */
  readonly id: string | null
  readonly by: readonly Blocker[]
  /** Wall time. */
  readonly sinceMs: number
}

/** The scan state of one rule in one partition. */
interface Scan {
  /** Matching events up to this index are processed or blocked. */
  scanned: number
  /** Matching events up to this index are covered by a sample in `seen`. */
  covered: number
  blocked: readonly BlockedEvent[]
  /** Why the last round failed. */
  failure: string | null
  /** The blocked entry and the monotonic time since which it has been blocked. */
  blockedAt: { readonly index: number; readonly sinceMs: number } | null
  readonly owner: string
}

interface Leadership {
  readonly term: number
  /** The partition's age and the `runningTime` at the first round of this leadership. */
  readonly began: { readonly ageMs: number; readonly atMs: number }
  /** Undefined if the state must be reloaded. */
  state: RetentionState | undefined
  readonly scans: Map<string, Scan>
}

export interface SweeperNeeds {
  readonly clock: Clock
  readonly log: Log
  readonly engine: Pick<RaftEngine, 'status'>
  readonly host: Pick<AggregateHost, 'load' | 'execute'>
  readonly state: () => ClusterState
  readonly dataPartitions: () => readonly number[]
  readonly store: Pick<LocalStore, 'readPartition' | 'fetch'>
  readonly rules: () => readonly RetentionRule[]
  readonly closed: AbortSignal
}

/**
 * Sweeps until `closed` is aborted. The returned function reports the most urgent, oldest blocked removal of each
 * owner.
 */
export function startSweeper(init: SweeperNeeds): () => readonly BlockedRemoval[] {
  const { clock, log, store, closed } = init
  const { engine, host, state, dataPartitions } = init
  const leaderships = new Map<number, Leadership>()
  /** The partitions whose whole round fails, because their retention state cannot be read or written. */
  const failing = new Map<number, { readonly text: string; readonly sinceMs: number }>()

  function termOf(partition: number): number | undefined {
    const status = engine.status(partition)
    return status?.role === 'leader' && status.canServe ? status.term : undefined
  }

  const ageOf = ({ began }: Leadership): number => Math.floor(began.ageMs + runningTime(clock) - began.atMs)

  /** Scans one step from `afterIndex` towards `end`. */
  async function scanStep(partition: number, rule: RetentionRule, afterIndex: number, end: number) {
    await nextTurn(clock)
    closed.throwIfAborted()
    const throughIndex = Math.min(end, afterIndex + entriesPerStep)
    const range = { afterIndex, throughIndex, limit: eventsPerStep, filter: rule.filter }
    const page = await readWithFetch(store, () => store.readPartition(partition, range))
    if (page.throughIndex <= afterIndex) throw new Error(`nothing beyond entry ${afterIndex} can be read`)
    return { events: page.events.filter(rule.matches), throughIndex: page.throughIndex }
  }

  async function actOn(
    partition: number,
    rule: RetentionRule,
    events: readonly StoredEvent[],
  ): Promise<readonly BlockedEvent[]> {
    const blocked: BlockedEvent[] = []
    for (let at = 0; at < events.length; at += eventsAtOnce) {
      const some = events.slice(at, at + eventsAtOnce)
      const isFull = blocked.length >= blockedMax || closed.aborted
      blocked.push(...(isFull ? some.map(event => ({ event, by: [] })) : await rule.act(partition, some)))
    }
    return blocked
  }

  /** Processes the matching events up to `due`. Returns true if any was processed. */
  async function work(partition: number, rule: RetentionRule, scan: Scan, due: number): Promise<boolean> {
    // The rule's retention time may have grown since they were blocked.
    const again = scan.blocked.flatMap(({ event }) => (event.index <= due ? event : []))
    const early = scan.blocked.slice(again.length).map(({ event }) => ({ event, by: [] }))
    let open = scan.blocked.length
    scan.blocked = [...(await actOn(partition, rule, again)), ...early]
    while (scan.scanned < due && scan.blocked.length < blockedMax) {
      const { events, throughIndex } = await scanStep(partition, rule, scan.scanned, due)
      open += events.length
      scan.blocked = [...scan.blocked, ...(await actOn(partition, rule, events))]
      scan.scanned = throughIndex
    }
    return open > scan.blocked.length
  }

  /** Whether a matching event up to `head` is not covered by a sample yet. */
  async function hasUnseen(
    partition: number,
    rule: RetentionRule,
    scan: Scan,
    head: number,
  ): Promise<boolean> {
    while (scan.covered < head) {
      const { events, throughIndex } = await scanStep(partition, rule, scan.covered, head)
      if (events.length > 0) return true
      scan.covered = throughIndex
    }
    return false
  }

  /** Returns an update if the progress is worth recording. */
  async function sweep(
    partition: number,
    rule: RetentionRule,
    scan: Scan,
    { progress, ageMs, head }: { progress: RuleProgress; ageMs: number; head: number },
  ): Promise<RuleUpdate | undefined> {
    const keepMs = rule.keepMs ?? 0
    const [lastSeen = 0, lastSeenMs = Number.NEGATIVE_INFINITY] = progress.seen.at(-1) ?? []
    const due = keepMs === 0 ? head : (progress.seen.findLast(([, atMs]) => ageMs - atMs >= keepMs)?.[0] ?? 0)
    const hasActed = await work(partition, rule, scan, due)
    scan.covered = Math.max(scan.covered, scan.scanned, lastSeen)
    // If the rule's retention time was zero until now, its blocked events have no sample.
    const holdsUnseen = scan.blocked.some(({ event }) => event.index > lastSeen)
    const isSeen =
      ageMs - lastSeenMs >= stepMsOf(rule) &&
      keepMs > 0 &&
      (holdsUnseen || (await hasUnseen(partition, rule, scan, head)))
    // No matching event lies in between.
    if (scan.scanned >= lastSeen) scan.scanned = scan.covered
    const through = (scan.blocked[0]?.event.index ?? scan.scanned + 1) - 1
    if (isSeen) return { through, due, seen: head }
    const isFurther = through >= (progress.seen[0]?.[0] ?? progress.through + unwrittenEntriesMax)
    return isFurther || (hasActed && through > progress.through) ? { through, due } : undefined
  }

  async function round(partition: number, term: number, rules: readonly RetentionRule[]): Promise<void> {
    const known = leaderships.get(partition)
    const own = known?.term === term ? known : undefined
    const before =
      own?.state ?? ((await host.load(partition, retentionKey(partition))).state as RetentionState)
    const began = { ageMs: before.ageMs, atMs: runningTime(clock) }
    const led: Leadership = own ?? { term, began, state: before, scans: new Map() }
    led.state = before
    leaderships.set(partition, led)
    const ageNow = (): number => ageOf(led)
    for (const key of led.scans.keys()) if (!rules.some(rule => rule.key === key)) led.scans.delete(key)
    const updates: Record<string, RuleUpdate> = {}
    let isAgeDue = false
    for (const rule of rules) {
      const progress = before.rules[rule.key] ?? noProgress
      const scan = led.scans.get(rule.key) ?? newScan(rule, progress)
      led.scans.set(rule.key, scan)
      // Followers may commit entries that the leader has not written yet.
      const { commitIndex = 0, durableIndex = 0 } = engine.status(partition) ?? {}
      const head = Math.min(commitIndex, durableIndex)
      try {
        const found = await sweep(partition, rule, scan, { progress, ageMs: ageNow(), head })
        if (found !== undefined) updates[rule.key] = found
        scan.failure = null
      } catch (error) {
        if (closed.aborted || termOf(partition) !== term) return
        scan.failure = failureOf(partition, error)
      }
      const index = scan.failure === null ? firstToReport(scan.blocked)?.event.index : 0
      if (index !== scan.blockedAt?.index)
        scan.blockedAt = index === undefined ? null : { index, sinceMs: clock.now() }
      // Record often at first, so that short leaderships count too.
      const everyMs = Math.min(stepMsOf(rule), ageMsMax, Math.max(roundMsMax, before.ageMs - led.began.ageMs))
      const isWaiting = progress.seen.some(([, atMs]) => before.ageMs - atMs < (rule.keepMs ?? 0))
      isAgeDue ||= isWaiting && ageNow() - before.ageMs >= everyMs
    }
    if ((!isAgeDue && Object.keys(updates).length === 0) || termOf(partition) !== term) return
    led.state = undefined
    await host.execute(partition, {
      aggregate: retentionKey(partition),
      command: {
        type: scannedEventType,
        data: { ageMs: ageNow(), rules: updates } satisfies RetentionScanned,
      },
      // Do not use a counter: this node may restart within a term, and a reused id writes nothing.
      commandId: `${ownIdPrefix}looked/${term}/${engine.status(partition)?.commitIndex}`,
      metadata: {},
    })
  }

  /** The time until an event expires, or until a rule may note newer events. */
  function dueInMs(): number {
    const delaysMs = [...leaderships.values()].flatMap(led =>
      init.rules().flatMap(rule => {
        const agesMs = led.state?.rules[rule.key]?.seen.map(([, atMs]) => atMs) ?? []
        const expiriesMs = agesMs.map(atMs => atMs + (rule.keepMs ?? 0))
        const nextNoteMs = agesMs.slice(-1).map(atMs => atMs + stepMsOf(rule))
        return [...expiriesMs, ...nextNoteMs].map(atMs => atMs - ageOf(led))
      }),
    )
    // Anything that became due after the last round began is still unprocessed.
    const sinceRoundMs = runningTime(clock) - roundBeganMs
    return Math.max(1, Math.min(...delaysMs.filter(ms => ms > -sinceRoundMs)))
  }

  const waker = createWaker(closed, clock)
  let isInRound = false
  let roundBeganMs = 0
  const isBusy = (): boolean =>
    isInRound ||
    [...leaderships.values()].some(
      ({ state, scans }) =>
        state === undefined ||
        [...scans.values()].some(
          ({ blockedAt }) => blockedAt !== null && clock.now() - blockedAt.sinceMs < briefBlockMs,
        ),
    )

  async function run(): Promise<void> {
    const unregister = clock.skips?.register({ isBusy, dueInMs, wake: waker.wake })
    while (!closed.aborted) {
      isInRound = true
      roundBeganMs = runningTime(clock)
      const rules = state().level >= levelForRemovals ? init.rules() : []
      for (const partition of dataPartitions()) {
        const term = rules.length === 0 || closed.aborted ? undefined : termOf(partition)
        try {
          if (term === undefined) leaderships.delete(partition)
          else await round(partition, term, rules)
          failing.delete(partition)
        } catch (error) {
          const sinceMs = failing.get(partition)?.sinceMs ?? clock.now()
          failing.set(partition, { text: failureOf(partition, error), sinceMs })
          // An election is enough to cause this. `status` reports lasting failures.
          log.debug({ partition, error: String(error) }, 'retention: tried again with the next round')
        }
      }
      const steps = rules.flatMap(rule => (rule.keepMs === null ? [] : stepMsOf(rule)))
      isInRound = false
      if (!closed.aborted) await waker.next(steps.length === 0 ? idleMs : Math.min(roundMsMax, ...steps))
    }
    unregister?.()
  }

  const blockedByFailure = (owner: string, text: string, sinceMs: number): BlockedRemoval => ({
    owner,
    id: null,
    by: [{ text, nodes: [] }],
    sinceMs: toWallTime(sinceMs),
  })
  const toWallTime = (atMs: number): number => clock.wallTime() - (clock.now() - atMs)

  void run()
  return () => {
    const scans = [...leaderships].flatMap(([partition, { term, scans }]) =>
      termOf(partition) === term ? [...scans.values()] : [],
    )
    const all = scans.flatMap(({ owner, blockedAt, failure, blocked }): readonly BlockedRemoval[] => {
      if (blockedAt === null) return []
      if (failure !== null) return [blockedByFailure(owner, failure, blockedAt.sinceMs)]
      const sinceMs = toWallTime(blockedAt.sinceMs)
      const first = firstToReport(blocked)
      return first === undefined ? [] : [{ owner, id: first.event.aggregateId, by: first.by, sinceMs }]
    })
    const failed = [...failing.values()].flatMap(({ text, sinceMs }) =>
      init.rules().map(({ owner }) => blockedByFailure(owner, text, sinceMs)),
    )
    const urgentLast = [...all, ...failed].sort(
      (a, b) => urgencyOf(a.by) - urgencyOf(b.by) || b.sinceMs - a.sinceMs,
    )
    return [...new Map(urgentLast.map(one => [one.owner, one])).values()]
  }
}

/** Replaces the sweeper's report on a shared store, from which nothing is removed. */
export const blockedBySharedStore = (
  rules: readonly RetentionRule[],
  clock: Clock,
): readonly BlockedRemoval[] =>
  [...new Set(rules.map(({ owner }) => owner))].map(owner => ({
    owner,
    id: null,
    sinceMs: clock.wallTime(),
    by: [{ text: 'nothing is removed from a shared store, so leave out keepFor', nodes: [] }],
  }))

/** A wait that is by design can last for months, and must not hide a reader that has failed or stalled. */
function urgencyOf(by: readonly Blocker[]): number {
  if (by.some(({ wait }) => wait === undefined)) return 2
  return by.some(({ wait }) => wait === 'lag') ? 1 : 0
}

/** The oldest of the most urgent events. */
const firstToReport = (blocked: readonly BlockedEvent[]): BlockedEvent | undefined =>
  blocked.filter(({ by }) => by.length > 0).sort((a, b) => urgencyOf(b.by) - urgencyOf(a.by))[0]

const failureOf = (partition: number, error: unknown): string => `partition ${partition}: ${messageOf(error)}`

const stepMsOf = ({ keepMs }: RetentionRule): number => Math.max(roundMsMin, (keepMs ?? 0) * precision)

const newScan = ({ owner }: RetentionRule, { through }: RuleProgress): Scan => ({
  owner,
  scanned: through,
  covered: through,
  blocked: [],
  failure: null,
  blockedAt: null,
})
