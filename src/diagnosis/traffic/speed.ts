// Latency and traffic of commands, queries, handlers and workflows across the cluster in the last hour. Each node samples its own
// counters every minute, and the node that serves a request sums the samples of all members.

import type { Speed, SpeedItem } from '../../api/status/activity.ts'
import type { Clock } from '../../core/clock.ts'
import { durationsMs, noTiming, type Timing, type Timings } from '../../core/meters/timings.ts'
import { repeat } from '../../time/waiting.ts'
import { durationQuantile } from './activity.ts'
import type { ClusterTraffic } from './flow.ts'
import { type SampleNeeds, shareSamples } from './member-samples.ts'

const stepMs = 60_000
const stepsMax = 60

/** See {@link ClusterTraffic}. */
const trafficKinds = ['event', 'sent', 'sentByHandler'] as const
type TrafficKind = (typeof trafficKinds)[number]
type Kind = SpeedItem['kind'] | TrafficKind

/** The measurements of one node in the last hour. */
export interface OwnSpeed<Of extends string = Kind>
  extends Pick<SpeedItem, 'name' | 'perMinute' | 'rejected' | 'failed'> {
  readonly kind: Of
  readonly counts: readonly number[]
}

export interface SamplingNeeds<Of extends string> {
  readonly clock: Clock
  readonly timings: Readonly<Record<Of, Pick<Timings, 'read'>>>
  /** Stops the sampling when aborted. */
  readonly closed: AbortSignal
}

/** Samples the timings every minute, and returns a function that reports the last hour. */
export function sampleLastHour<Of extends string>(init: SamplingNeeds<Of>): () => readonly OwnSpeed<Of>[] {
  const kinds = Object.entries(init.timings) as [Of, Pick<Timings, 'read'>][]
  const sample = (): ReadonlyMap<string, Timing> =>
    new Map(
      kinds.flatMap(([kind, timings]) =>
        [...timings.read()].map(
          ([name, timing]) => [`${kind} ${name}`, { ...timing, counts: [...timing.counts] }] as const,
        ),
      ),
    )
  /** The samples, oldest first. */
  let samples: readonly ReadonlyMap<string, Timing>[] = [sample()]
  const stop = repeat(init.clock, stepMs, () => {
    samples = [...samples, sample()].slice(-stepsMax)
  })
  init.closed.addEventListener('abort', stop, { once: true })
  return () => speedBetween([...samples, sample()])
}

export function createSpeed(init: SampleNeeds & SamplingNeeds<Kind>): {
  readonly speed: () => Promise<Speed>
  readonly traffic: () => Promise<ClusterTraffic>
} {
  const gather = shareSamples(init, 'node.speed', sampleLastHour(init))
  return {
    async speed() {
      const { samples: found, silent } = await gather()
      return { items: addSpeeds(found.filter(isTimed)), silent }
    },
    async traffic() {
      const { samples: found, silent } = await gather()
      const countsOf = (wanted: Kind): ReadonlyMap<string, number> => {
        const counts = new Map<string, number>()
        for (const { kind, name, perMinute } of found)
          if (kind === wanted)
            counts.set(name, (counts.get(name) ?? 0) + perMinute.reduce((sum, count) => sum + count, 0))
        return counts
      }
      return {
        events: countsOf('event'),
        sent: countsOf('sent'),
        sentByHandlers: countsOf('sentByHandler'),
        steps: addSpeeds(found.filter(({ kind }) => kind === 'step')),
        silent,
      }
    },
  }
}

const isTimed = (speed: OwnSpeed): speed is OwnSpeed<SpeedItem['kind']> =>
  !trafficKinds.some(kind => kind === speed.kind)

/** Computes the differences between the samples, per name. */
export function speedBetween<Of extends string>(
  samples: readonly ReadonlyMap<string, Timing>[],
): readonly OwnSpeed<Of>[] {
  const [first] = samples
  return [...(samples.at(-1) ?? [])].flatMap(([key, last]) => {
    const before = first?.get(key) ?? noTiming
    if (last.count === before.count) return []
    const [kind = '', ...name] = key.split(' ')
    const totals = samples.map(each => each.get(key)?.count ?? 0)
    return [
      {
        kind: kind as Of,
        name: name.join(' '),
        perMinute: totals.slice(1).map((count, index) => count - (totals[index] ?? 0)),
        rejected: last.rejected - before.rejected,
        failed: last.failed - before.failed,
        counts: last.counts.map((count, index) => count - (before.counts[index] ?? 0)),
      },
    ]
  })
}

type Summed<Of extends string> = Omit<SpeedItem, 'kind'> & { readonly kind: Of }

/** Sums the measurements of all nodes, and sorts them by total time, largest first. */
export function addSpeeds<Of extends string>(found: readonly OwnSpeed<Of>[]): readonly Summed<Of>[] {
  const items = [...Map.groupBy(found, ({ kind, name }) => `${kind} ${name}`).values()].flatMap(
    (same): Summed<Of>[] => {
      const [one] = same
      if (one === undefined) return []
      const sum = (read: (speed: OwnSpeed<Of>) => number): number =>
        same.reduce((all, each) => all + read(each), 0)
      const durations = [...durationsMs, null].map((maxMs, index) => ({
        minMs: durationsMs[index - 1] ?? 0,
        maxMs,
        count: sum(({ counts }) => counts[index] ?? 0),
      }))
      const length = Math.max(...same.map(({ perMinute }) => perMinute.length))
      return [
        {
          kind: one.kind,
          name: one.name,
          // A node that started recently has no samples for the first minutes.
          perMinute: Array.from({ length }, (_, index) =>
            sum(({ perMinute }) => perMinute[index - length + perMinute.length] ?? 0),
          ),
          count: durations.reduce((all, { count }) => all + count, 0),
          rejected: sum(({ rejected }) => rejected),
          failed: sum(({ failed }) => failed),
          p50Ms: durationQuantile(durations, 0.5) ?? 0,
          p99Ms: durationQuantile(durations, 0.99) ?? 0,
        },
      ]
    },
  )
  return items.toSorted((a, b) => b.count * b.p50Ms - a.count * a.p50Ms)
}
