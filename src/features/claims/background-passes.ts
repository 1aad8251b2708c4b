// Any edit of an aggregate's code can change its claims, and a sample finds only a change that affects many aggregates. A node
// that runs other code than the marker records therefore makes a pass due. The marker's leader runs that pass slowly, once all
// members have the same code. Commands do not wait for it, because most edits change no claim.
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
import { codeOf, type IsRolledOut, noClaims, type RolloutSurveyNeeds } from './claims-code.ts'
import type { Marker, Markers, PassResult } from './pass-marker.ts'

/** Begins the name of the setting that keeps a type's code until the marker knows of it. */
export const unnotedPrefix = 'unnotedCode/'

const pollIntervalMs = 5000
/** After each batch, a pass rests for as long as the batch took, and at least this long. */
const restMsMin = 50

export interface BackgroundPassNeeds extends RolloutSurveyNeeds {
  readonly clock: Clock
  readonly log: Log
  readonly store: Pick<LocalStore, 'aggregates' | 'settings' | 'write'>
  readonly engine: Pick<PartitionEngine, 'status'>
  readonly partitionOf: (aggregate: AggregateKey) => number
}

/** Runs until the signal aborts. */
export function startBackgroundPasses(
  needs: BackgroundPassNeeds,
  parts: {
    readonly reserver: ClaimReserver
    readonly markers: Markers
    readonly isRolledOut: IsRolledOut
    readonly signal: AbortSignal
  },
): void {
  const { clock, log, aggregates } = needs
  const { reserver, markers, isRolledOut, signal } = parts
  /** The code that this node has compared with its marker. Doing that once keeps the nodes of a rollout from taking turns. */
  const noted = new WeakSet<AggregateBinding>()
  const busyTypes = new Set<string>()
  const leads = (marker: AggregateKey): boolean =>
    needs.engine.status(needs.partitionOf(marker))?.role === 'leader'

  /**
   * A node can decide commands and exit before it reaches the marker. Its own settings therefore keep the code until that is
   * noted, so that the next start makes up for it.
   */
  async function note(binding: AggregateBinding): Promise<void> {
    const { type } = binding.definition
    const setting = unnotedPrefix + type
    const keep = (code: string) =>
      needs.store.write({ partitions: [], snapshots: [], settings: { [setting]: code } })
    const { aggregateCode } = codeOf(binding)
    const unnoted = needs.store.settings().get(setting) ?? ''
    const hasRunOther = unnoted !== '' && unnoted !== aggregateCode
    const code = hasRunOther ? 'several' : aggregateCode
    if (code !== unnoted) await keep(code)
    const isNoted = await markers.update(type, marker =>
      hasRunOther && hasClaims(binding) ? { aggregateCode, dueAt: marker.sequence } : noteOf(binding, marker),
    )
    if (!isNoted) return
    await keep('')
    noted.add(binding)
  }

  async function review(binding: AggregateBinding): Promise<void> {
    const { type, claims } = binding.definition
    // A node that cannot lead decides no command.
    if (needs.state().nodes.get(needs.members.self)?.role === 'query') return
    if (!noted.has(binding)) await note(binding)
    if (claims === undefined || !noted.has(binding) || !leads(await markers.keyOf(type))) return
    const marker = await markers.read(type)
    if (marker.result.dueAt !== undefined && (await isRolledOut(binding))) await runPass(binding, marker)
  }

  async function runPass(binding: AggregateBinding, { key, result: { dueAt } }: Marker): Promise<void> {
    const { type } = binding.definition
    log.info({ type }, `${type}: checking the reservations of its unique values in the background`)
    let restedAtMs = clock.now()
    const isCurrent = (): boolean => !signal.aborted && leads(key) && aggregates.get(type) === binding
    async function rest(): Promise<void> {
      await pause(clock, Math.max(restMsMin, clock.now() - restedAtMs), signal)
      restedAtMs = clock.now()
      if (!isCurrent()) throw new GlynError('UNAVAILABLE', 'the leader or the code has changed')
    }
    const conflicts = await reserver.reserveAll(type, 'background', rest).catch((error: unknown) => {
      const text = `${type}: the background check of its unique values has failed, and will be repeated`
      if (isCurrent()) throttledLog(log, clock, text).warn({ type, error: messageOf(error) }, text)
      throw error
    })
    if (!(await isRolledOut(binding))) return
    await markers.update(type, ({ result }) =>
      result.dueAt === dueAt ? { ...codeOf(binding), ...conflicts, dueAt: undefined } : undefined,
    )
  }

  function poll(): void {
    const bindings = [...aggregates].filter(
      ([type, binding]) =>
        !isSystemType(type) && !busyTypes.has(type) && (hasClaims(binding) || !noted.has(binding)),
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

/** Returns what the marker must record because a node runs this code. */
function noteOf(binding: AggregateBinding, { sequence, result }: Marker): PassResult | undefined {
  const { code, aggregateCode } = codeOf(binding)
  if (sequence === 0 || result.aggregateCode === aggregateCode) return undefined
  if (code === noClaims) return result.code === code ? undefined : { code, aggregateCode, dueAt: sequence }
  // An upgrade alone needs no pass. But earlier releases entered only one holder of each duplicate that they found.
  const isUpgrade = result.aggregateCode === undefined && (result.code ?? code) === code && !result.count
  return isUpgrade ? { aggregateCode } : { aggregateCode, dueAt: sequence }
}
