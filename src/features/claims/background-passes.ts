// Any edit of an aggregate's code can change its claims, and a sample finds only a change that affects many aggregates. A node
// therefore makes a pass due (`code-notes.ts`). The marker's leader runs that pass slowly, once all members have the same code.
// Commands do not wait for it, because most edits change no claim.
import type { AggregateBinding } from '../../aggregates/aggregate-code.ts'
import { claimAggregate } from '../../aggregates/claims.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { isSystemType } from '../../core/aggregate/system-types.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError, messageOf } from '../../core/errors.ts'
import type { Log } from '../../core/log.ts'
import type { PartitionEngine } from '../../replication/partition-engine.ts'
import type { LocalStore } from '../../store/store.ts'
import { throttledLog } from '../../time/throttled-log.ts'
import { pause, repeat } from '../../time/waiting.ts'
import type { ClaimReserver } from './claim-reserver.ts'
import { codeOf, isComplete, type RolloutSurveyNeeds, type SurveyRollout } from './claims-code.ts'
import type { CodeNotes } from './code-notes.ts'
import { withPairs } from './duplicate-claims.ts'
import { isPassUnfinished, type Marker, type Markers, type PassProgress } from './pass-marker.ts'

const pollIntervalMs = 5000
/** After each batch, a pass rests for as long as the batch took, and at least this long. */
const restMsMin = 50
/** A pass stores its cursor at intervals that double, so that even a brief leadership makes progress. */
const cursorMsMin = 1000
const cursorMsMax = 30_000
/** The interval at which skipped aggregates are tried again. */
const retryIntervalMs = 30_000

export interface BackgroundPassNeeds extends RolloutSurveyNeeds {
  readonly clock: Clock
  readonly log: Log
  readonly store: Pick<LocalStore, 'aggregates'>
  readonly engine: Pick<PartitionEngine, 'status'>
  readonly partitionOf: (aggregate: AggregateKey) => number
}

/** Runs until the signal aborts. */
export function startBackgroundPasses(
  needs: BackgroundPassNeeds,
  parts: {
    readonly reserver: ClaimReserver
    readonly markers: Markers
    readonly notes: CodeNotes
    readonly survey: SurveyRollout
    /** Receives, for each type, what keeps its due pass from running. */
    readonly obstacles: Map<string, string>
    readonly signal: AbortSignal
  },
): void {
  const { clock, log, aggregates } = needs
  const { reserver, markers, notes, survey, obstacles, signal } = parts
  const retriedAtMs = new Map<string, number>()
  const busyTypes = new Set<string>()
  const leads = (marker: AggregateKey): boolean =>
    needs.engine.status(needs.partitionOf(marker))?.role === 'leader'

  async function review(binding: AggregateBinding): Promise<void> {
    const { type, claims } = binding.definition
    // A node that cannot lead decides no command.
    if (needs.state().nodes.get(needs.members.self)?.role === 'query') return
    await notes.note(binding)
    if (claims === undefined || !leads(await markers.keyOf(type))) return
    const marker = await markers.read(type)
    if (isPassUnfinished(marker)) return
    const { withOtherCode, unknown, noting } = await survey(binding)
    const { dueAt } = marker.result
    if (dueAt === undefined) {
      obstacles.delete(type)
      if (withOtherCode.length === 0) return await retrySkipped(type, marker)
      // The member was unreachable during the last pass, and may be removed without ever changing its code.
      await markers.update(type, ({ sequence, result }) => ({ dueAt: result.dueAt ?? sequence }))
      return
    }
    const waits = [
      ...withOtherCode.map(name => `${name} runs other code for ${type}`),
      ...unknown.map(name => `${name} lacks the type or does not answer`),
      ...noting.map(name => `${name} has not recorded its code yet`),
    ].join('; ')
    if (waits === '') return await runPass(binding, marker, dueAt)
    if (waits !== obstacles.get(type) && withOtherCode.length + unknown.length > 0)
      log.info({ type }, `${type}: the check of its unique values waits: ${waits}`)
    obstacles.set(type, waits)
  }

  async function runPass(binding: AggregateBinding, marker: Marker, dueAt: number): Promise<void> {
    const { type } = binding.definition
    const from = marker.result.cursor?.dueAt === dueAt ? marker.result.cursor : undefined
    const beganAt = from?.beganAt ?? marker.sequence
    const after = from === undefined ? '' : `, continuing after ${from.reserved} aggregates`
    log.info({ type }, `${type}: checking the reservations of its unique values in the background${after}`)
    let restedAtMs = clock.now()
    let saved = { atMs: clock.now(), reserved: from?.reserved ?? 0, forMs: cursorMsMin }
    let isSuperseded = false
    const isCurrent = (): boolean =>
      !signal.aborted && !isSuperseded && leads(marker.key) && aggregates.get(type) === binding
    async function rest(_reserved: number, progress: PassProgress): Promise<void> {
      if (progress.reserved > saved.reserved && clock.now() >= saved.atMs + saved.forMs) {
        await markers.update(type, ({ result }) => {
          isSuperseded = result.dueAt !== dueAt
          return isSuperseded ? undefined : { cursor: { ...progress, dueAt, beganAt } }
        })
        saved = {
          atMs: clock.now(),
          reserved: progress.reserved,
          forMs: Math.min(cursorMsMax, 2 * saved.forMs),
        }
        obstacles.delete(type)
      }
      await pause(clock, Math.max(restMsMin, clock.now() - restedAtMs), signal)
      restedAtMs = clock.now()
      if (!isCurrent()) throw new GlynError('UNAVAILABLE', 'the leader or the code has changed')
    }
    const findings = await reserver
      .reserveAll(type, { urgency: 'background', from }, rest)
      .catch((error: unknown) => {
        if (!isCurrent()) throw error
        const text = `${type}: the background check of its unique values has failed, and will be repeated`
        throttledLog(log, clock, text).warn({ type, error: messageOf(error) }, text)
        obstacles.set(type, `its last attempt has failed: ${messageOf(error)}`)
        throw error
      })
    if (!isComplete(await survey(binding))) return
    await markers.update(type, ({ sequence, result }) => {
      if (result.dueAt !== dueAt) return undefined
      const again = (result.appendedAt ?? -1) >= beganAt ? sequence : undefined
      return { ...codeOf(binding), ...findings, cursor: undefined, dueSinceMs: undefined, dueAt: again }
    })
  }

  async function retrySkipped(type: string, marker: Marker): Promise<void> {
    const { count = 0, ids = [] } = marker.result.skipped ?? {}
    if (count === 0 || clock.now() < (retriedAtMs.get(type) ?? Number.NEGATIVE_INFINITY) + retryIntervalMs)
      return
    retriedAtMs.set(type, clock.now())
    const { pairs, skipped } = await reserver.reserveSome(ids.map(id => ({ type, id })))
    if (skipped.count === ids.length) return
    const left = count - ids.length + skipped.count
    await markers.update(type, current => {
      if (current.sequence !== marker.sequence) return undefined
      // Only another pass can find the aggregates that the marker had no room for.
      const due = left > skipped.count && { dueAt: current.sequence }
      return { ...withPairs(current, pairs), skipped: { count: left, ids: skipped.ids }, ...due }
    })
  }

  function poll(): void {
    const bindings = [...aggregates].filter(
      ([type, binding]) =>
        !isSystemType(type) && !busyTypes.has(type) && (hasClaims(binding) || !notes.isNoted(binding)),
    )
    // Finding a marker creates the secret of claims, which a cluster that has never used them must not get.
    const usesClaims =
      [...aggregates.values()].some(hasClaims) ||
      needs.store.aggregates({ type: claimAggregate.type, limit: 1 }).length > 0
    for (const [type, binding] of usesClaims ? bindings : []) {
      busyTypes.add(type)
      review(binding)
        // The next poll tries again. Other parts report a partition that has no leader.
        .catch((error: unknown) =>
          log.debug({ type }, `claims: the marker could not be reviewed: ${String(error)}`),
        )
        .finally(() => busyTypes.delete(type))
    }
  }

  if (signal.aborted) return
  signal.addEventListener('abort', repeat(clock, pollIntervalMs, poll), { once: true })
  poll()
}

const hasClaims = ({ definition }: AggregateBinding): boolean => definition.claims !== undefined
