// Tracks the snapshot rebuilds that run on this leader. A rebuild can outlast one request, so callers poll its job.
import type { AggregateBinding } from '../../aggregates/aggregate-code.ts'
import type { RebuiltSnapshot } from '../../api/status/inspection.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { GlynError } from '../../core/errors.ts'
import { within } from '../../time/waiting.ts'
import { type RebuildNeeds, rebuildSnapshot } from './rebuild-snapshot.ts'

/** The maximum number of concurrent replays on a node. */
const jobsMax = 8
/** A result that no caller fetches is discarded after this time. */
const keptMs = 60_000
/** `step` returns the progress after this time, which is well within the timeout of one routing attempt. */
const answerMsMax = 1000

export type RebuildStep =
  | { readonly type: 'working'; readonly sequence: number }
  | { readonly type: 'done'; readonly rebuilt: RebuiltSnapshot }

export interface SnapshotRebuilder {
  /**
   * Starts a rebuild or polls its progress. Call it until the result is `done`. Throws NOT_LEADER, OVERLOADED and
   * INVALID_ARGUMENT.
   */
  step(partition: number, aggregate: AggregateKey): Promise<RebuildStep>
  /** Throws UNKNOWN_AGGREGATE_TYPE, and INVALID_ARGUMENT for a type without snapshots. */
  check(type: string): AggregateBinding
}

interface Job {
  readonly promise: Promise<RebuiltSnapshot>
  /** The last replayed sequence. */
  readonly progress: { readonly sequence: number }
  /** The monotonic time at which the job ended, or null while it runs. */
  readonly ended: { readonly at: number | null }
}

export function createSnapshotRebuilder(needs: RebuildNeeds): SnapshotRebuilder {
  const { host, clock, aggregates } = needs
  const jobs = new Map<string, Job>()

  function begin(partition: number, aggregate: AggregateKey, binding: AggregateBinding): Job {
    const name = jobKeyOf(aggregate)
    // Expired jobs are removed here, because a timer per job would keep the OS process alive after the node closes.
    for (const [other, { ended }] of jobs) {
      if (ended.at !== null && clock.now() - ended.at >= keptMs) jobs.delete(other)
    }
    const known = jobs.get(name)
    if (known !== undefined) return known
    if (jobs.size >= jobsMax)
      throw new GlynError(
        'OVERLOADED',
        `${jobs.size} snapshots are already being rebuilt on this node; allowed: ${jobsMax}`,
      )
    const progress = { sequence: 0 }
    const promise = rebuildSnapshot(needs, {
      partition,
      aggregate,
      binding,
      onSequence(sequence) {
        progress.sequence = sequence
      },
    })
    const ended: { at: number | null } = { at: null }
    const job: Job = { promise, progress, ended }
    jobs.set(name, job)
    const end = (): void => {
      ended.at = clock.now()
    }
    promise.then(end, end)
    return job
  }

  function check(type: string): AggregateBinding {
    const binding = aggregates.get(type)
    if (binding === undefined) {
      const allowed = [...aggregates.keys()].sort()
      const list = allowed.length === 0 ? 'none is loaded' : allowed.join(', ')
      throw new GlynError(
        'UNKNOWN_AGGREGATE_TYPE',
        `no aggregate type ${JSON.stringify(type)}; allowed: ${list}`,
        {
          details: { allowed },
        },
      )
    }
    if (binding.definition.snapshotEvery !== undefined) return binding
    throw new GlynError(
      'INVALID_ARGUMENT',
      `${type} has no snapshotEvery, so its snapshots would never be used; allowed: a type with snapshotEvery`,
    )
  }

  return {
    check,
    async step(partition, aggregate) {
      const binding = check(aggregate.type)
      // This read throws NOT_LEADER on any node but the leader.
      await host.loadEvents(partition, aggregate, { fromSequence: 1, limit: 1 })
      const job = begin(partition, aggregate, binding)
      const rebuilt = await within(clock, answerMsMax, job.promise).catch((error: unknown) => {
        removeJob(aggregate, job)
        throw error
      })
      if (rebuilt === undefined) return { type: 'working', sequence: job.progress.sequence }
      removeJob(aggregate, job)
      return { type: 'done', rebuilt }
    },
  }

  function removeJob(aggregate: AggregateKey, job: Job): void {
    const name = jobKeyOf(aggregate)
    if (jobs.get(name) === job) jobs.delete(name)
  }
}

const jobKeyOf = ({ type, id }: AggregateKey): string => `${type}\u0000${id}`
