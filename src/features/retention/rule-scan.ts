// Finds and processes the expired events of one retention rule in one partition. Blocked events stay in memory and are
// retried every round.

import type { Clock } from '../../core/clock.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import { readWithFetch } from '../../store/read-with-fetch.ts'
import type { LocalStore } from '../../store/store.ts'
import { nextTurn } from '../../time/waiting.ts'
import { type BlockedRemoval, blockedByFailure, firstToReport } from './blocked-removals.ts'
import type { BlockedEvent } from './retention-actions.ts'
import type { RuleProgress, RuleUpdate } from './retention-aggregate.ts'
import type { RetentionRule } from './retention-rules.ts'

const stepMsMin = 1000
/** The fraction of `keepFor` by which a removal may be late. */
const precision = 1 / 100
/** One scan step blocks the node for a few milliseconds. */
const entriesPerStep = 5000
const eventsPerStep = 1000
const eventsAtOnce = 50
/** The maximum number of blocked events per rule and partition. Later events wait behind them. */
const blockedMax = 200
/** The maximum number of entries without matches that the next leader scans again. */
const unwrittenEntriesMax = 50_000

/** Returns the minimum time between two samples of a rule. */
export const stepMsOf = ({ keepMs }: RetentionRule): number => Math.max(stepMsMin, (keepMs ?? 0) * precision)

export interface RuleScanNeeds {
  readonly clock: Clock
  readonly store: Pick<LocalStore, 'readPartition' | 'fetch'>
  /** Aborted when the node closes. */
  readonly closed: AbortSignal
}

/** It lives as long as the leadership. Every round passes the rule again, because reloaded code may have changed it. */
export class RuleScan {
  readonly #needs: RuleScanNeeds
  readonly #partition: number
  readonly #owner: string
  /** Matching events up to this index are processed or blocked. */
  #scanned: number
  /** Matching events up to this index are covered by a sample in `seen`. */
  #covered: number
  /** In log order. */
  #blocked: readonly BlockedEvent[] = []
  /** Why the last round failed. */
  #failure: string | null = null
  /** The reported entry, or 0 after a failure, and the monotonic time since which it has been blocked. */
  #blockedAt: { readonly index: number; readonly sinceMs: number } | null = null

  constructor(
    needs: RuleScanNeeds,
    start: { readonly partition: number; readonly owner: string; readonly through: number },
  ) {
    this.#needs = needs
    this.#partition = start.partition
    this.#owner = start.owner
    this.#scanned = start.through
    this.#covered = start.through
  }

  /** Processes the expired events, and returns an update if the progress is worth recording. Call `endRound` afterwards. */
  async sweep(
    rule: RetentionRule,
    {
      progress,
      ageMs,
      head,
    }: { readonly progress: RuleProgress; readonly ageMs: number; readonly head: number },
  ): Promise<RuleUpdate | undefined> {
    const keepMs = rule.keepMs ?? 0
    const [lastSeen = 0, lastSeenMs = Number.NEGATIVE_INFINITY] = progress.seen.at(-1) ?? []
    const due = keepMs === 0 ? head : (progress.seen.findLast(([, atMs]) => ageMs - atMs >= keepMs)?.[0] ?? 0)
    const hasActed = await this.#processThrough(rule, due)
    this.#covered = Math.max(this.#covered, this.#scanned, lastSeen)
    // If the rule's retention time was zero until now, its blocked events have no sample.
    const hasBlockedUnsampled = this.#blocked.some(({ event }) => event.index > lastSeen)
    const needsSample =
      ageMs - lastSeenMs >= stepMsOf(rule) &&
      keepMs > 0 &&
      (hasBlockedUnsampled || (await this.#hasUnsampled(rule, head)))
    // No matching event lies in between.
    if (this.#scanned >= lastSeen) this.#scanned = this.#covered
    const through = (this.#blocked[0]?.event.index ?? this.#scanned + 1) - 1
    if (needsSample) return { through, due, seen: head }
    const isFurther = through >= (progress.seen[0]?.[0] ?? progress.through + unwrittenEntriesMax)
    return isFurther || (hasActed && through > progress.through) ? { through, due } : undefined
  }

  /** Records why the round failed, or null. The blocked time restarts whenever another entry is reported. */
  endRound(failure: string | null): void {
    this.#failure = failure
    const index = failure === null ? firstToReport(this.#blocked)?.event.index : 0
    if (index !== this.#blockedAt?.index)
      this.#blockedAt = index === undefined ? null : { index, sinceMs: this.#needs.clock.now() }
  }

  /** Returns the monotonic time since which the reported entry has been blocked, or undefined if none is. */
  blockedSinceMs(): number | undefined {
    return this.#blockedAt?.sinceMs
  }

  /** Returns what blocks this rule, if anything does. */
  report(toWallTime: (atMs: number) => number): BlockedRemoval | undefined {
    if (this.#blockedAt === null) return undefined
    const sinceMs = toWallTime(this.#blockedAt.sinceMs)
    if (this.#failure !== null) return blockedByFailure(this.#owner, this.#failure, sinceMs)
    const first = firstToReport(this.#blocked)
    return first && { owner: this.#owner, id: first.event.aggregateId, by: first.by, sinceMs }
  }

  /** Processes the matching events up to `due`. Returns true if any was processed. */
  async #processThrough(rule: RetentionRule, due: number): Promise<boolean> {
    // The rule's retention time may have grown since they were blocked.
    const retried = this.#blocked.flatMap(({ event }) => (event.index <= due ? event : []))
    const early = this.#blocked.slice(retried.length).map(({ event }) => ({ event, by: [] }))
    let open = this.#blocked.length
    this.#blocked = [...(await this.#actOn(rule, retried)), ...early]
    while (this.#scanned < due && this.#blocked.length < blockedMax) {
      const { events, throughIndex } = await this.#step(rule, this.#scanned, due)
      open += events.length
      this.#blocked = [...this.#blocked, ...(await this.#actOn(rule, events))]
      this.#scanned = throughIndex
    }
    return open > this.#blocked.length
  }

  async #actOn(rule: RetentionRule, events: readonly StoredEvent[]): Promise<readonly BlockedEvent[]> {
    const blocked: BlockedEvent[] = []
    for (let at = 0; at < events.length; at += eventsAtOnce) {
      const some = events.slice(at, at + eventsAtOnce)
      const isFull = blocked.length >= blockedMax || this.#needs.closed.aborted
      blocked.push(
        ...(isFull ? some.map(event => ({ event, by: [] })) : await rule.act(this.#partition, some)),
      )
    }
    return blocked
  }

  /** Whether a matching event up to `head` is not covered by a sample yet. */
  async #hasUnsampled(rule: RetentionRule, head: number): Promise<boolean> {
    while (this.#covered < head) {
      const { events, throughIndex } = await this.#step(rule, this.#covered, head)
      if (events.length > 0) return true
      this.#covered = throughIndex
    }
    return false
  }

  /** Scans one step from `afterIndex` towards `end`. It yields first, because one round starts many short scans. */
  async #step(
    rule: RetentionRule,
    afterIndex: number,
    end: number,
  ): Promise<{ readonly events: readonly StoredEvent[]; readonly throughIndex: number }> {
    const { clock, store } = this.#needs
    await nextTurn(clock)
    const throughIndex = Math.min(end, afterIndex + entriesPerStep)
    const range = { afterIndex, throughIndex, limit: eventsPerStep, filter: rule.filter }
    const page = await readWithFetch(store, () => store.readPartition(this.#partition, range))
    if (page.throughIndex <= afterIndex) throw new Error(`nothing beyond entry ${afterIndex} can be read`)
    return { events: page.events.filter(rule.matches), throughIndex: page.throughIndex }
  }
}
