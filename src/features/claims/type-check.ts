// One node's check that the values of one aggregate type are reserved as its code spells them. The check replays aggregates
// read-only, and remembers up to which positions it has come. While all members run the same code, commands and appends
// reserve every value, so the positions advance without a replay. Otherwise each claim first waits for the replay of what
// has changed since.
import type { AggregateBinding } from '../../aggregates/aggregate-code.ts'
import type { ClusterState } from '../../cluster/cluster-state.ts'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { GlynError, messageOf } from '../../core/errors.ts'
import type { Positions } from '../../core/history/position.ts'
import { packToken, parseToken } from '../../core/history/token.ts'
import type { Log } from '../../core/log.ts'
import type { ReadBudget } from '../../time/read-budget.ts'
import { nextTurn, sharingNext } from '../../time/waiting.ts'
import type { ClaimLookup, ClaimLookupNeeds } from './claim-lookup.ts'
import { batchSize, type ClaimReserver } from './claim-reserver.ts'
import { codeOf, type Rollouts, type Verified } from './claims-code.ts'
import { type Markers, type Pair, pairsMax } from './pass-marker.ts'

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
  readonly report: (type: string, pairs: readonly Pair[]) => Promise<void>
}

/**
 * - `starting`: the first replay has not ended.
 * - `blocked`: a value is not reserved, and cannot be while a member may run other code.
 * - `reserving`: a pass is reserving such values.
 * - `following`: members with other code may have added values since the last replay.
 * - `trusted`: every value is reserved, as long as the members keep their code and the cluster its history.
 */
export type Phase = 'starting' | 'blocked' | 'reserving' | 'following' | 'trusted'

/** Aggregates that this code cannot load, and whose values may therefore not be reserved. */
export interface Skipped {
  readonly count: number
  readonly ids: readonly string[]
}

export interface TypeCheck {
  phase(): Phase
  /** Whether a command may take a claim at once. */
  isTrusted(): boolean
  /** Resolves when the values that aggregates held at the call are reserved. */
  catchUp(): Promise<void>
  /** Advances and stores the positions. */
  poll(): Promise<void>
  /** Null if the progress is of no use to a later start, or to another member. */
  verified(): Verified | null
  skipped(): Skipped
  /** Describes what a command waits for, and since when by the wall clock. */
  waiting(): { readonly reason: string; readonly sinceMs: number }
}

export function createTypeCheck(
  needs: TypeCheckNeeds,
  { lookup, reserver, markers, rollouts, report }: TypeCheckParts,
  binding: AggregateBinding,
): TypeCheck {
  const { clock, log, store } = needs
  const { type } = binding.definition
  const code = codeOf(binding)
  const historyNow = (): string | undefined => needs.state().settings?.history
  const rollout = () => rollouts.of(type, code)
  let phase: Phase = 'starting'
  let progress = newProgress('', undefined)
  /** The count of {@link Rollouts.changes} at the last replay that all members had this code for. */
  let uniformAt: number | undefined
  let isAwaited = false
  let retryAtMs = 0
  let sinceMs = clock.wallTime()
  let failure: string | undefined
  /** The numbers of aggregates since commands last went ahead. */
  let counts = { replayed: 0, reserved: 0 }

  const isTrusted = (): boolean =>
    phase === 'trusted' && progress.history === historyNow() && rollout().isUniform

  function adopt({ basis, through, skipped }: Verified): void {
    if (basis !== progress.basis) return
    advance(parseToken(through))
    for (const id of skipped) progress.skipped.add(id)
  }

  function advance(positions: Iterable<readonly [number, number]>): void {
    for (const [partition, index] of positions)
      if (index > (progress.positions.get(partition) ?? 0)) progress.positions.set(partition, index)
  }

  function skip(id: string): void {
    if (progress.skipped.size < pairsMax) progress.skipped.add(id)
    else progress.unlisted += 1
  }

  /** The leaders reserve with their own code, so a pass counts only if all had this code from its start to its end. */
  function requireSameCode(changes: number, holder: AggregateKey): void {
    const obstacle =
      rollout().obstacle ?? (rollouts.changes() === changes ? undefined : 'a member has restarted')
    if (obstacle === undefined) return
    phase = 'blocked'
    const text = `${aggregateName(holder)} holds a unique value that is not reserved, and ${obstacle}`
    throw new GlynError('UNAVAILABLE', text)
  }

  async function verify(keys: readonly AggregateKey[], heads: Positions): Promise<void> {
    const isPassDue = phase === 'blocked' || phase === 'reserving'
    const needsReserving = async (key: AggregateKey): Promise<boolean | null> => {
      const claims = await lookup.unreservedOf(binding, key, heads)
      return (
        claims && claims.length > 0 && (phase === 'reserving' || (await lookup.confirm(binding, key, claims)))
      )
    }
    // The budget would leave most of the time to the very commands that wait here.
    await (isAwaited
      ? nextTurn(clock)
      : needs.readBudget.nextPage(phase === 'trusted' ? 'background' : 'awaited'))
    const results = await Promise.all(keys.map(needsReserving))
    const unreserved = keys.filter((_, at) => results[at] === true)
    const failed = keys.flatMap(({ id }, at) => (results[at] === null ? id : []))
    const [holder] = unreserved
    if (holder !== undefined) {
      if (!isPassDue)
        log.warn(
          { type },
          `${type}: ${aggregateName(holder)} holds a unique value that is not reserved. Such values are reserved as soon as all members run this code; until then, commands that claim a value wait`,
        )
      if (!isPassDue) phase = 'blocked'
      await rollouts.survey(type, 'new')
      const changes = rollouts.changes()
      requireSameCode(changes, holder)
      phase = 'reserving'
      // A count follows, because a crash would lose the pairs of a batch. In an odd sequence, a pass of 0.12.0 records them.
      if (counts.reserved === 0)
        await markers.update(type, ({ sequence }) => (sequence % 2 === 0 ? { dueAt: sequence } : undefined))
      const { pairs, skipped } = await reserver.reserve(unreserved)
      if (pairs.length > 0)
        log.error(
          { type, conflicts: pairs.length },
          `${type}: ${pairs.length} unique values have two holders: ${pairs.map(pair => pair.map(aggregateName).join(' and ')).join(', ')}. Change one of them with a command; \`glyn-node claims ${type}\` lists them`,
        )
      await report(type, pairs)
      requireSameCode(changes, holder)
      failed.push(...skipped)
      counts.reserved += unreserved.length - skipped.length
    }
    for (const { id } of keys) progress.skipped.delete(id)
    for (const id of failed) skip(id)
    counts.replayed += keys.length
  }

  async function verifyAll(keys: readonly AggregateKey[], heads: Positions): Promise<void> {
    for (let at = 0; at < keys.length; at += batchSize) await verify(keys.slice(at, at + batchSize), heads)
  }

  /** Continues from this node's stored progress and that of its peers, unless a sample contradicts them. */
  async function begin(heads: Positions): Promise<void> {
    const history = historyNow()
    const basis = `${code} ${(await markers.keyOf(type)).id} ${history ?? ''}`
    // The hash misses a changed environment, and the helpers of a definition that was passed in code.
    const sample = store.aggregates({ type, limit: batchSize }).map(({ id }) => ({ type, id }))
    const unreserved = await Promise.all(sample.map(key => lookup.unreservedOf(binding, key, heads)))
    // A node that has just started may have connected since its first survey.
    await rollouts.survey(type, 'new')
    if (phase === 'trusted') phase = 'following'
    progress = newProgress(basis, history)
    retryAtMs = 0
    if (unreserved.some(claims => claims?.length)) return
    const stored = store.settings().get(settingPrefix + type)
    if (stored !== undefined) adopt(JSON.parse(stored) as Verified)
    for (const verified of rollout().verified) adopt(verified)
  }

  async function replayChanges(): Promise<void> {
    await rollouts.survey(type, 'new')
    const changes = rollouts.changes()
    const { isUniform, hasUnreachable } = rollout()
    if (phase === 'trusted' && !isTrusted()) phase = 'following'
    const heads = await lookup.heads()
    if (heads.size === 0) throw new GlynError('UNAVAILABLE', 'this node is still joining a cluster')
    if (progress.basis === '' || progress.history !== historyNow()) await begin(heads)
    if (clock.now() >= retryAtMs) {
      await verifyAll(
        [...progress.skipped].map(id => ({ type, id })),
        heads,
      )
      retryAtMs = clock.now() + retryIntervalMs
    }
    for (const [partition, throughIndex] of heads) {
      const afterIndex = progress.positions.get(partition) ?? 0
      for await (const page of lookup.changedIn(type, { partition, afterIndex, throughIndex })) {
        await verifyAll(page.keys, heads)
        advance([[partition, page.throughIndex]])
      }
    }
    if (counts.reserved > 0)
      log.info({ type }, `${type}: reserved the unique values of ${counts.reserved} aggregates`)
    else if (phase === 'starting' && counts.replayed > 0)
      log.debug({ type }, `${type}: checked the unique values of ${counts.replayed} aggregates`)
    const isSteady = isUniform && rollouts.changes() === changes
    if (phase !== 'trusted') phase = isSteady ? 'trusted' : 'following'
    uniformAt = isSteady && !hasUnreachable ? changes : undefined
    counts = { replayed: 0, reserved: 0 }
  }

  const round = sharingNext(async () => {
    const isFirst = phase === 'starting'
    if (failure === undefined && !isFirst) sinceMs = clock.wallTime()
    try {
      await replayChanges()
      failure = undefined
      if (isFirst) await save()
    } catch (error) {
      failure = messageOf(error)
      throw error
    } finally {
      isAwaited = false
    }
  })

  function verified(): Verified | null {
    const { basis, positions, skipped, unlisted } = progress
    return basis === '' || unlisted > 0
      ? null
      : { basis, through: packToken(positions), skipped: [...skipped] }
  }

  async function save(): Promise<void> {
    const text = JSON.stringify(verified())
    if (text !== 'null' && text !== store.settings().get(settingPrefix + type))
      await store.write({ partitions: [], snapshots: [], settings: { [settingPrefix + type]: text } })
  }

  return {
    phase: () => phase,
    isTrusted,
    async catchUp() {
      await rollouts.survey(type, 'new')
      if (isTrusted()) return
      isAwaited = true
      await round()
    },
    async poll() {
      const heads = needs.feed.heads()
      const hasMoved = [...heads].some(
        ([partition, index]) => index > (progress.positions.get(partition) ?? 0),
      )
      // A member that answers now, on its old connection, has not run other code since the last poll.
      await rollouts.survey(type, hasMoved || !isTrusted() ? 'all' : 'new')
      const isRetryDue = progress.skipped.size > 0 && clock.now() >= retryAtMs
      const isEverywhere = uniformAt === rollouts.changes() && !rollout().hasUnreachable
      if (isTrusted()) sinceMs = clock.wallTime()
      if (isTrusted() && isEverywhere) advance(heads)
      if (!isTrusted() || isRetryDue || (!isEverywhere && hasMoved)) await round()
      await save()
    },
    verified,
    skipped: () => ({ count: progress.skipped.size + progress.unlisted, ids: [...progress.skipped] }),
    waiting: () => ({
      sinceMs,
      reason:
        failure ??
        (phase === 'reserving'
          ? `${counts.reserved} aggregates have reserved theirs so far`
          : `${counts.replayed} aggregates are checked so far`),
    }),
  }
}

/** `unlisted` counts the aggregates that could not be loaded and do not fit into `skipped`. */
const newProgress = (basis: string, history: string | undefined) => ({
  basis,
  history,
  positions: new Map<number, number>(),
  skipped: new Set<string>(),
  unlisted: 0,
})
