// Detects when a cluster is idle, and skips the time until it has work again.
import { describeKind } from '../../api/readers/describe-calls.ts'
import type { Sleeper } from '../../core/clock.ts'
import type { NodeInternals } from '../../node/node-ports.ts'
import type { ReactionWork } from '../../readers/reaction-host/reaction-status.ts'
import { sumWaits, type WaitReason } from '../../readers/reactions/lane/waits.ts'
import { pause } from '../../time/waiting.ts'
import { dueActivation } from './activation.ts'
import type { VirtualWorld } from './virtual-world.ts'

/** The time between two checks for work. It is longer than a round trip on the virtual network. */
const pollIntervalMs = 15
/** The longest time between two checks while the cluster stays busy. */
const pollIntervalMsMax = 250
/** A cluster that stays busy is simulated for this long. That covers an election, and all retries before an event is parked. */
export const patienceMs = 120_000
/** The shorter limit that applies after `patienceMs` has run out, as it does with a handler that always fails. */
const shortPatienceMs = 2000
/** `advance` spends at most this long on work in progress, before and after the time that it was asked for. */
const finishMsMax = 1000

export interface IdleTime {
  /** Simulates until the cluster is idle, for at most `limitMs`, or until `isOver`. Resolves with whether it is idle. */
  settle(limitMs: number, isOver?: () => boolean): Promise<boolean>
  /** Lets the time pass, and skips the idle parts of it. */
  advance(ms: number): Promise<void>
  /** Why the cluster is not idle, for error messages. */
  reasons(): readonly string[]
}

export interface IdleTimeInit {
  readonly world: VirtualWorld
  /** If true, time is skipped only while nothing but a timer is awaited. Otherwise a cluster that stays busy is skipped too. */
  readonly hasExactRetries: boolean
  /** The number of a node's handler calls that only sleep or wait for the test. */
  readonly blockedCalls: (node: string) => number
  /** True while a call of the test is pending. */
  readonly hasPendingCalls: () => boolean
  /** True while time must be simulated in full, however long that takes. */
  readonly forbidsSkips: () => boolean
}

/** `settled` means that all work is done. `skippable` also allows work that only waits for its time. */
type Goal = 'settled' | 'skippable'

export function createIdleTime(init: IdleTimeInit): IdleTime {
  const { world, hasExactRetries, hasPendingCalls, forbidsSkips } = init
  const { clock } = world

  function sleepers(): readonly Sleeper[] {
    const all = [...world.sleepers]
    for (const machine of world.machines.values()) all.push(...machine.sleepers)
    return all
  }

  function wakeSleepers(): void {
    for (const sleeper of sleepers()) sleeper.wake()
  }

  /** Why the cluster is not idle. It yields the reasons lazily, so a caller can stop at the first. */
  function* reasons(goal: Goal, known: ReadonlySet<string> = positions()): Generator<string> {
    for (const [name, { internals, sleepers }] of world.machines) {
      if (internals === undefined) yield `node ${name} is starting`
      else {
        const timed =
          goal === 'skippable' ? { hasExactRetries, blockedCalls: init.blockedCalls(name) } : undefined
        for (const work of workOf(internals, timed)) yield `on node ${name}, ${work}`
      }
      if ([...sleepers].some(sleeper => sleeper.isBusy()))
        yield `on node ${name}, a timer, a removal or a consumer has work`
    }
    if ([...world.sleepers].some(sleeper => sleeper.isBusy())) yield 'a sleep is ending'
    if (known.size > 1) yield 'some nodes have not received all events'
    const activation = goal === 'settled' ? dueActivation(world) : null
    if (activation !== null) yield activation
  }

  /** The log positions of the nodes. Nodes that agree share one entry. */
  function positions(): ReadonlySet<string> {
    const all = new Set<string>()
    for (const { internals } of world.machines.values())
      if (internals !== undefined) all.add(positionOf(internals))
    return all
  }

  /** Null while the cluster is busy. */
  function idlePosition(goal: Goal): string | null {
    const known = positions()
    return reasons(goal, known).next().done === true ? [...known].join() : null
  }

  async function settle(
    limitMs: number,
    isOver: () => boolean = () => false,
    goal: Goal = 'settled',
  ): Promise<boolean> {
    const startMs = clock.now()
    // After a skip, a timer is always due. If it stores nothing, one check is enough.
    let before = goal === 'skippable' ? [...positions()].join() : idlePosition(goal)
    for (let spentMs = 0; spentMs < limitMs && !isOver(); spentMs = clock.now() - startMs) {
      wakeSleepers()
      const intervalMs = Math.min(pollIntervalMsMax, Math.max(pollIntervalMs, spentMs / 10))
      await pause(clock, Math.min(intervalMs, limitMs - spentMs))
      const position = goal === 'skippable' && hasPendingCalls() ? null : idlePosition(goal)
      if (position !== null && position === before) return true
      before = position
    }
    return false
  }

  async function advance(ms: number): Promise<void> {
    // A timer that the last command is about to set must start before the time does.
    await settle(finishMsMax)
    const endMs = world.elapsedMs() + ms
    const leftMs = (): number => endMs - world.elapsedMs()
    let limitMs = patienceMs
    while (leftMs() > 0) {
      const isIdle = await settle(Math.min(limitMs, leftMs()), undefined, 'skippable')
      if (!isIdle && hasExactRetries) continue
      limitMs = isIdle ? patienceMs : shortPatienceMs
      const settledAtMs = clock.now()
      while (leftMs() > 0 && forbidsSkips()) await pause(clock, Math.min(pollIntervalMsMax, leftMs()))
      // A message that crossed a skip would make the sender's clock look wrong.
      for (let waitedMs = 0; world.hasMessagesInFlight() && waitedMs < finishMsMax; waitedMs += 1)
        await pause(clock, 1)
      // Waiting may have given the cluster new work.
      const hasNewWork = isIdle && clock.now() > settledAtMs && idlePosition('skippable') === null
      if (leftMs() <= 0 || forbidsSkips() || hasNewWork) continue
      world.skip(Math.ceil(Math.min(leftMs(), ...sleepers().map(sleeper => sleeper.dueInMs()))))
    }
    // The final `settle` checks for work before it wakes the sleepers, so wake them here.
    wakeSleepers()
    await settle(finishMsMax)
  }

  return { settle, advance, reasons: () => [...reasons('settled')] }
}

/** The heads of all data partitions, as this node knows them. */
export function positionOf({ parts }: NodeInternals): string {
  const heads = parts.feed.heads()
  return parts
    .dataPartitions()
    .map(partition => heads.get(partition))
    .join()
}

interface TimedWaits {
  readonly hasExactRetries: boolean
  readonly blockedCalls: number
}

/** With `timed`, work that only waits for its time is left out. */
function* workOf({ parts, queries }: NodeInternals, timed: TimedWaits | undefined): Generator<string> {
  if (parts.host.pendingCount() + parts.router.underWay() > 0) yield 'commands are pending'
  const hasLeader = (partition: number): boolean => {
    const own = parts.engine.status(partition)
    if (own?.role === 'leader') return own.canServe
    const { leader } = parts.table.leaderOf(partition)
    return leader !== null && parts.memberContacts.isThere(leader)
  }
  if (!parts.dataPartitions().every(hasLeader)) yield 'a partition has no leader'
  const reactions = parts.reactions.work()
  const mayWait = timed !== undefined && countCalls(reactions) <= timed.blockedCalls
  for (const work of reactions) {
    if (isWorking(work) && !(mayWait && waitsOnlyForTime(work, timed)))
      yield describe(describeKind(work.facts), { ...work.facts, lastError: work.lastError })
  }
  for (const query of queries.status()) {
    const { building, dueRebuild, state } = query
    const isErasing = dueRebuild?.reasons.includes('erasure') && !dueRebuild.obstacle && state !== 'paused'
    if (hasWork(query) || building !== null) yield describe('query', query)
    else if (isErasing) yield `query ${query.name} waits for its rebuild after an erasure`
  }
}

/** The number of calls in progress. */
function countCalls(reactions: readonly ReactionWork[]): number {
  let calls = 0
  for (const { cursors } of reactions) for (const { waits } of cursors) calls += waits?.call ?? 0
  return calls
}

/** A deferred event adds no lag, but its call still counts as work. */
const isWorking = (work: ReactionWork): boolean =>
  (hasWork(work) && work.cursors.every(({ pausedBy }) => pausedBy === undefined)) ||
  work.cursors.some(({ calls }) => calls !== undefined && calls.running + calls.waiting > 0)

const timedReasons: readonly string[] = [
  'call',
  'rate-limit',
  'concurrency',
  'paused',
  'giving-up',
  'retry-list',
  // The earlier event reports a wait of its own.
  'earlier-event',
] satisfies WaitReason[]

/** The caller has checked that all calls in progress are blocked. */
function waitsOnlyForTime({ state, cursors }: ReactionWork, { hasExactRetries }: TimedWaits): boolean {
  // The concurrent cursor, which reports `calls`, always counts skipped time for its backoffs.
  const isBackoffTimed = hasExactRetries || cursors.some(({ calls }) => calls !== undefined)
  const reasons = Object.keys(sumWaits(cursors.map(({ waits }) => waits)))
  return (
    state !== 'loading' &&
    reasons.length > 0 &&
    reasons.every(reason => timedReasons.includes(reason) || (reason === 'backoff' && isBackoffTimed))
  )
}

interface ReaderStatus {
  readonly name: string
  readonly lastError: { readonly message: string } | null
  readonly version?: number
  readonly activeVersion?: number
}

const hasWork = ({ state, lag }: { readonly state: string; readonly lag: number }): boolean =>
  state === 'loading' || (lag > 0 && !['paused', 'stopped', 'failed'].includes(state))

function describe(kind: string, { name, lastError, version, activeVersion }: ReaderStatus): string {
  const why =
    activeVersion === undefined || version === activeVersion
      ? lastError?.message
      : `this node has version ${version}, and version ${activeVersion} is active`
  return `${kind} ${name} has not caught up${why === undefined ? '' : ` (${why})`}`
}
