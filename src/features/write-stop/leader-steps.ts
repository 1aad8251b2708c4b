// The part of each member in stopping and resuming writes. Every step can be repeated, also on another leader.
import type { AggregateHost } from '../../aggregates/aggregate-host.ts'
import { type StopMarker, stopKey } from '../../aggregates/stop-marker.ts'
import type { ClusterSettings, ClusterState } from '../../cluster/cluster-state.ts'
import type { CatchUp } from '../../cluster/controller/catch-up.ts'
import { ownIdPrefix } from '../../core/aggregate/system-types.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import type { Reactions } from '../../readers/reaction-host/reactions.ts'
import { pause } from '../../time/waiting.ts'

const pollMs = 25
const catchUpTimeoutMs = 2000

export interface LeaderStepNeeds {
  readonly clock: Clock
  readonly state: () => ClusterState
  readonly settings: Pick<ClusterSettings, 'clusterId'>
  readonly catchUp: CatchUp
  readonly host: Pick<AggregateHost, 'writes' | 'execute' | 'head'>
  readonly reactions: Pick<Reactions, 'isWorking' | 'logAllProgress'>
  readonly closed: AbortSignal
}

export interface StepRequest {
  readonly epoch: number
  /** The time that running calls have left. */
  readonly waitMs: number
  /** Omitted for all the work of a node. */
  readonly partition?: number
}

type PartitionRequest = Required<StepRequest>

export interface LeaderSteps {
  awaitCalls(request: StepRequest): Promise<void>
  /** Returns the marker, and an index that covers it. */
  seal(request: PartitionRequest): Promise<StopMarker & { readonly index: number }>
  reopen(request: Omit<PartitionRequest, 'waitMs'>): Promise<void>
}

export const resumedMeanwhile = (): GlynError =>
  new GlynError('INVALID_ARGUMENT', 'resume-writes has interrupted the stop, so writes continue')

export function createLeaderSteps(needs: LeaderStepNeeds): LeaderSteps {
  const { clock, host, reactions, closed } = needs
  const writes = (): ClusterState['writes'] => needs.state().writes
  /** A second attempt must not close a partition again that the first one has just sealed. */
  const sealing = new Map<number, Promise<StopMarker>>()

  async function awaitCalls({ epoch, waitMs, partition }: StepRequest): Promise<void> {
    const untilMs = clock.now() + waitMs
    const isStopping = (): boolean => writes().epoch === epoch && writes().stop !== null
    if (!isStopping()) await needs.catchUp({ timeoutMs: catchUpTimeoutMs })
    while (isStopping() && reactions.isWorking(partition) && clock.now() < untilMs) {
      await pause(clock, pollMs, closed)
      closed.throwIfAborted()
    }
    if (!isStopping()) throw resumedMeanwhile()
  }

  async function writeMarker(partition: number, type: 'Stop' | 'Resume', data: object): Promise<void> {
    const commandId = `${ownIdPrefix}stop/${await host.head(partition)}`
    const command = { type, data }
    await host.execute(partition, { aggregate: stopKey(partition), command, commandId, metadata: {} })
  }

  async function sealOnce(request: PartitionRequest): Promise<StopMarker> {
    const { partition, epoch } = request
    const known = host.writes.markerOf(partition)
    if (known?.epoch === epoch) return known
    // This node may have become the leader since the first round.
    await awaitCalls(request)
    const seal = await host.writes.close(partition, epoch)
    const unfinished = await reactions.logAllProgress(partition)
    seal()
    const marker = { clusterId: needs.settings.clusterId, epoch, unfinished }
    await writeMarker(partition, 'Stop', marker)
    return marker
  }

  return {
    awaitCalls,
    async seal(request) {
      const { partition } = request
      const running = sealing.get(partition) ?? sealOnce(request).finally(() => sealing.delete(partition))
      sealing.set(partition, running)
      const marker = await running
      if (marker.epoch !== request.epoch)
        throw new GlynError('UNAVAILABLE', 'an earlier stop is still ending')
      return { ...marker, index: await host.head(partition) }
    },
    async reopen({ partition, epoch }) {
      if (writes().epoch < epoch) await needs.catchUp({ timeoutMs: catchUpTimeoutMs })
      await host.head(partition)
      // Without this entry, the backup of an idle cluster would still end at the stop.
      if (host.writes.markerOf(partition) !== undefined) await writeMarker(partition, 'Resume', {})
    },
  }
}
