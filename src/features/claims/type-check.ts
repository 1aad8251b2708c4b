// One node's check that the values of one aggregate type are reserved as its code spells them.
//
// A command reserves only the values that it adds, and values are derived from the state. So an aggregate can come to hold
// a value that no register names, which another aggregate could then take:
// 1. New code spells the values differently, for example in lower case. During a rollout, leaders with the old code keep
//    adding such values.
// 2. A restore or a recovery has kept an event, and lost its reservation.
// 3. An erasure has replaced a value with its stand-in.
//
// Scanning all aggregates for each claim is too slow, so the check keeps positions in the log, with this invariant: if a
// register does not name a holder, then the holder's last event or the register's change lies after the positions. A
// round replays the aggregates that the log has changed since, read-only, and compares their values with the registers.
// While all members run the same code, every command and append reserves its values, so the positions advance without
// rounds. The one exception to the invariant is an erasure at that time, whose stand-in no other aggregate wants.
//
// A pass repairs a missing reservation. It asks the holder's leader, who reserves with its own code, and old code would
// later deny that the holder has the value. So a pass waits until all members run this code, and claims wait with it.
// That must not happen for a stand-in, so an erased aggregate is asked at once, and checked again.
//
// `check-phases.ts` has the phases, and `check-progress.ts` the positions.
import type { AggregateBinding } from '../../aggregates/aggregate-code.ts'
import type { ClusterState } from '../../cluster/cluster-state.ts'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { GlynError, hasCode, messageOf } from '../../core/errors.ts'
import type { Positions } from '../../core/history/position.ts'
import type { Log } from '../../core/log.ts'
import type { ReadBudget } from '../../time/read-budget.ts'
import { nextTurn, sharingNext } from '../../time/waiting.ts'
import { type Finding, nextPhase, type Phase } from './check-phases.ts'
import { CheckProgress, type Skipped } from './check-progress.ts'
import type { ClaimLookup, ClaimLookupNeeds } from './claim-lookup.ts'
import { batchSize, type ClaimReserver } from './claim-reserver.ts'
import { codeOf, type Rollouts, type Verified } from './claims-code.ts'
import type { Markers, Pair } from './pass-marker.ts'

/** Begins the name of the node's setting that keeps a type's {@link Verified}. */
const settingPrefix = 'verifiedClaims/'
/** The interval at which skipped aggregates are tried again. */
const retryIntervalMs = 30_000

export interface TypeCheckNeeds extends Pick<ClaimLookupNeeds, 'clock' | 'store' | 'feed'> {
  readonly log: Log
  readonly readBudget: ReadBudget
  readonly state: () => ClusterState
}

export interface TypeCheckParts {
  readonly lookup: ClaimLookup
  readonly reserver: ClaimReserver
  readonly markers: Markers
  readonly rollouts: Rollouts
  readonly isErased: (aggregate: AggregateKey) => boolean
  readonly report: (type: string, pairs: readonly Pair[]) => Promise<void>
}

/** The work since the last round that succeeded. */
interface Backlog {
  /** When its first round began, on the wall clock. */
  sinceMs: number
  /** Why its last round failed. */
  failure: string | undefined
  /** The numbers of aggregates. */
  replayed: number
  reserved: number
}

export class TypeCheck {
  readonly #needs: TypeCheckNeeds
  readonly #parts: TypeCheckParts
  readonly #binding: AggregateBinding
  readonly #type: string
  readonly #code: string
  /** Only `#note` changes it. */
  #phase: Phase = 'starting'
  /** Undefined until the first round has learnt the history and the secret. */
  #progress: CheckProgress | undefined
  #backlog: Backlog
  /** Set if all members had this code throughout the last round: the count of {@link Rollouts.changes} at that time. */
  #everywhereAt: number | undefined
  /** Whether a command waits for the running round. */
  #isAwaited = false
  /** One round runs at a time, and a caller gets one that begins after its call. */
  readonly #round = sharingNext(() => this.#runRound())

  constructor(needs: TypeCheckNeeds, parts: TypeCheckParts, binding: AggregateBinding) {
    this.#needs = needs
    this.#parts = parts
    this.#binding = binding
    this.#type = binding.definition.type
    this.#code = codeOf(binding)
    this.#backlog = newBacklog(needs.clock.wallTime())
  }

  phase(): Phase {
    return this.#phase
  }

  /** Whether a command may take a claim at once. */
  isTrusted(): boolean {
    return this.#phase === 'trusted' && this.#currentProgress() !== undefined && this.#rollout().isUniform
  }

  /** Resolves when the values that aggregates held at the call are reserved. */
  async catchUp(): Promise<void> {
    await this.#parts.rollouts.survey(this.#type, 'new')
    if (this.isTrusted()) return
    this.#isAwaited = true
    await this.#round()
  }

  /** Advances and stores the positions. */
  async poll(): Promise<void> {
    const { clock, feed } = this.#needs
    const { rollouts } = this.#parts
    const heads = feed.heads()
    const hasMoved = this.#progress?.covers(heads) !== true
    // A member that answers now, on its old connection, has not run other code since the last poll.
    await rollouts.survey(this.#type, hasMoved || !this.isTrusted() ? 'all' : 'new')
    const progress = this.isTrusted() ? this.#progress : undefined
    if (progress === undefined) await this.#round()
    else {
      this.#backlog.sinceMs = clock.wallTime()
      const isEverywhere = this.#everywhereAt === rollouts.changes() && !this.#rollout().hasUnreachable
      if (isEverywhere) progress.advance(heads)
      const isRetryDue = progress.skipped().ids.length > 0 && clock.now() >= progress.retryAtMs
      if (isRetryDue || (hasMoved && !isEverywhere)) await this.#round()
    }
    await this.#save()
  }

  /** Null if the progress is of no use to a later start, or to another member. */
  verified(): Verified | null {
    return this.#progress?.verified() ?? null
  }

  skipped(): Skipped {
    return this.#progress?.skipped() ?? { count: 0, ids: [] }
  }

  /** Describes what a command waits for, and since when by the wall clock. */
  waiting(): { readonly reason: string; readonly sinceMs: number } {
    const { sinceMs, failure, replayed, reserved } = this.#backlog
    const done =
      this.#phase === 'reserving'
        ? `${reserved} aggregates have reserved theirs so far`
        : `${replayed} aggregates are checked so far`
    return { sinceMs, reason: failure ?? done }
  }

  #note(finding: Finding): void {
    this.#phase = nextPhase(this.#phase, finding)
  }

  #rollout(): ReturnType<Rollouts['of']> {
    return this.#parts.rollouts.of(this.#type, this.#code)
  }

  /** A restore or a recovery begins a new history, which voids the progress. */
  #currentProgress(): CheckProgress | undefined {
    return this.#progress?.history === this.#needs.state().settings?.history ? this.#progress : undefined
  }

  async #runRound(): Promise<void> {
    const { clock, log } = this.#needs
    const type = this.#type
    const isFirst = this.#phase === 'starting'
    if (this.#backlog.failure === undefined && !isFirst) this.#backlog.sinceMs = clock.wallTime()
    try {
      await this.#replayChanges()
      const { sinceMs, replayed, reserved } = this.#backlog
      this.#backlog = newBacklog(sinceMs)
      if (reserved > 0) log.info({ type }, `${type}: reserved the unique values of ${reserved} aggregates`)
      else if (isFirst && replayed > 0)
        log.debug({ type }, `${type}: checked the unique values of ${replayed} aggregates`)
      if (isFirst) await this.#save()
    } catch (error) {
      this.#backlog.failure = messageOf(error)
      throw error
    } finally {
      this.#isAwaited = false
    }
  }

  async #replayChanges(): Promise<void> {
    const { clock } = this.#needs
    const { lookup, rollouts } = this.#parts
    const type = this.#type
    await rollouts.survey(type, 'new')
    const changes = rollouts.changes()
    const { isUniform, hasUnreachable } = this.#rollout()
    if (!this.isTrusted()) this.#note('doubt')
    const heads = await lookup.heads()
    if (heads.size === 0) throw new GlynError('UNAVAILABLE', 'this node is still joining a cluster')
    const progress = this.#currentProgress() ?? (await this.#begin(heads))
    if (clock.now() >= progress.retryAtMs) {
      const skipped = progress.skipped().ids.map(id => ({ type, id }))
      await this.#checkAll(skipped, heads, progress)
      progress.retryAtMs = clock.now() + retryIntervalMs
    }
    for (const [partition, throughIndex] of heads) {
      const afterIndex = progress.indexIn(partition)
      for await (const page of lookup.changedIn(type, { partition, afterIndex, throughIndex })) {
        await this.#checkAll(page.keys, heads, progress)
        progress.advance([[partition, page.throughIndex]])
      }
    }
    const isSteady = isUniform && rollouts.changes() === changes
    this.#note(isSteady ? 'steady-round' : 'mixed-round')
    this.#everywhereAt = isSteady && !hasUnreachable ? changes : undefined
  }

  /** Continues from this node's stored progress and that of its peers, unless a sample contradicts them. */
  async #begin(heads: Positions): Promise<CheckProgress> {
    const { store, state } = this.#needs
    const { lookup, markers, rollouts, isErased } = this.#parts
    const type = this.#type
    const history = state().settings?.history
    const basis = `${this.#code} ${(await markers.keyOf(type)).id} ${history ?? ''}`
    // The hash misses a changed environment, and the helpers of a definition that was passed in code.
    const sample = store.aggregates({ type, limit: batchSize }).map(({ id }) => ({ type, id }))
    const unreserved = await Promise.all(sample.map(key => lookup.unreservedOf(this.#binding, key, heads)))
    // A node that has just started may have connected since its first survey.
    await rollouts.survey(type, 'new')
    this.#note('doubt')
    const progress = new CheckProgress(basis, history)
    this.#progress = progress
    if (sample.some((key, at) => unreserved[at]?.length && !isErased(key))) return progress
    const stored = store.settings().get(settingPrefix + type)
    if (stored !== undefined) progress.adopt(JSON.parse(stored) as Verified)
    for (const verified of this.#rollout().verified) progress.adopt(verified)
    return progress
  }

  /** Resolves once the values of these aggregates are reserved, or the aggregates are recorded as skipped. */
  async #checkAll(keys: readonly AggregateKey[], heads: Positions, progress: CheckProgress): Promise<void> {
    const { clock, readBudget } = this.#needs
    for (let at = 0; at < keys.length; at += batchSize) {
      const batch = keys.slice(at, at + batchSize)
      // The budget would leave most of the time to the very commands that wait here.
      if (this.#isAwaited) await nextTurn(clock)
      else await readBudget.nextPage(this.#phase === 'trusted' ? 'background' : 'awaited')
      let found = await this.#findUnreserved(batch, heads)
      const { unreserved } = found
      if (this.#phase !== 'reserving' && unreserved.length > 0 && unreserved.every(this.#parts.isErased)) {
        await this.#reserveErased(unreserved)
        found = await this.#findUnreserved(batch, heads)
      }
      const skipped = await this.#reserveInPass(found.unreserved)
      progress.record(idsOf(batch), [...idsOf(found.failed), ...skipped])
      this.#backlog.replayed += batch.length
    }
  }

  async #findUnreserved(
    keys: readonly AggregateKey[],
    heads: Positions,
  ): Promise<Record<'unreserved' | 'failed', readonly AggregateKey[]>> {
    const { lookup } = this.#parts
    const resultOf = async (key: AggregateKey): Promise<'reserved' | 'unreserved' | 'failed'> => {
      const claims = await lookup.unreservedOf(this.#binding, key, heads)
      if (claims === null) return 'failed'
      if (claims.length === 0) return 'reserved'
      // The value may only be changing hands. Once a pass runs, reserving it costs less than finding that out.
      const isMissing = this.#phase === 'reserving' || (await lookup.confirm(this.#binding, key, claims))
      return isMissing ? 'unreserved' : 'reserved'
    }
    const results = await Promise.all(keys.map(resultOf))
    const having = (result: (typeof results)[number]) => keys.filter((_, at) => results[at] === result)
    return { unreserved: having('unreserved'), failed: having('failed') }
  }

  /** The leaders may run other code, so the caller must check what they have reserved. */
  async #reserveErased(keys: readonly AggregateKey[]): Promise<void> {
    try {
      await this.#report((await this.#parts.reserver.reserve(keys)).pairs)
    } catch (error) {
      // The leader's code has no claims yet, so the values need a pass after all.
      if (!hasCode(error, 'UNKNOWN_COMMAND', 'UNKNOWN_AGGREGATE_TYPE')) throw error
    }
  }

  /** Returns the ids of the aggregates that their leaders cannot load. Throws UNAVAILABLE during a rollout. */
  async #reserveInPass(keys: readonly AggregateKey[]): Promise<readonly string[]> {
    const [holder] = keys
    if (holder === undefined) return []
    const { markers, reserver, rollouts } = this.#parts
    const type = this.#type
    if (this.#phase !== 'blocked' && this.#phase !== 'reserving') {
      this.#needs.log.warn(
        { type },
        `${type}: ${aggregateName(holder)} holds a unique value that is not reserved. Such values are reserved as soon as all members run this code; until then, commands that claim a value wait`,
      )
      this.#note('obstacle')
    }
    await rollouts.survey(type, 'new')
    const changes = rollouts.changes()
    this.#requireSameCode(changes, holder)
    this.#note('pass')
    // A count follows, because a crash would lose the pairs of a batch.
    if (this.#backlog.reserved === 0) await markers.update(type, ({ sequence }) => ({ dueAt: sequence }))
    const { pairs, skipped } = await reserver.reserve(keys)
    await this.#report(pairs)
    this.#requireSameCode(changes, holder)
    this.#backlog.reserved += keys.length - skipped.length
    return skipped
  }

  /** The leaders reserve with their own code, so a pass counts only if all had this code from its start to its end. */
  #requireSameCode(changes: number, holder: AggregateKey): void {
    const hasRestarted = this.#parts.rollouts.changes() !== changes
    const obstacle = this.#rollout().obstacle ?? (hasRestarted ? 'a member has restarted' : undefined)
    if (obstacle === undefined) return
    this.#note('obstacle')
    const text = `${aggregateName(holder)} holds a unique value that is not reserved, and ${obstacle}`
    throw new GlynError('UNAVAILABLE', text)
  }

  async #report(pairs: readonly Pair[]): Promise<void> {
    if (pairs.length === 0) return
    const type = this.#type
    this.#needs.log.error(
      { type, conflicts: pairs.length },
      `${type}: ${pairs.length} unique values have two holders: ${pairs.map(pair => pair.map(aggregateName).join(' and ')).join(', ')}. Change one of them with a command; \`glyn-node claims ${type}\` lists them`,
    )
    await this.#parts.report(type, pairs)
  }

  async #save(): Promise<void> {
    const { store } = this.#needs
    const name = settingPrefix + this.#type
    const text = JSON.stringify(this.verified())
    if (text !== 'null' && text !== store.settings().get(name))
      await store.write({ partitions: [], snapshots: [], settings: { [name]: text } })
  }
}

const newBacklog = (sinceMs: number): Backlog => ({ sinceMs, failure: undefined, replayed: 0, reserved: 0 })

const idsOf = (keys: readonly AggregateKey[]): readonly string[] => keys.map(({ id }) => id)
