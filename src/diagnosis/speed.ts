// Latency and traffic of commands, queries and handlers across the cluster in the last hour. Each node samples its own
// counters every minute, and the node that serves a request sums the samples of all members.

import type { Flow, Speed, SpeedItem } from '../api/activity.ts'
import type { Clock } from '../core/clock.ts'
import { durationsMs, noTiming, type Timing, type Timings } from '../core/timings.ts'
import { repeat } from '../time/waiting.ts'
import { durationQuantile } from './activity.ts'
import type { Traffic } from './flow.ts'
import { type SampleNeeds, shareSamples } from './member-samples.ts'

const stepMs = 60_000
const stepsMax = 60

/** See {@link Traffic}. */
const trafficKinds = ['event', 'sent', 'sentByHandler'] as const
type TrafficKind = (typeof trafficKinds)[number]
type Kind = SpeedItem['kind'] | TrafficKind

/** The measurements of one node in the last hour. */
export interface OwnSpeed extends Pick<SpeedItem, 'name' | 'perMinute' | 'rejected' | 'failed'> {
  readonly kind: Kind
  readonly counts: readonly number[]
}

export function createSpeed(
  init: SampleNeeds & {
    readonly clock: Clock
    readonly timings: Readonly<Record<Kind, Pick<Timings, 'read'>>>
    /** Stops the sampling when aborted. */
    readonly closed: AbortSignal
  },
): {
  readonly speed: () => Promise<Speed>
  readonly traffic: () => Promise<Traffic & Pick<Flow, 'silent'>>
} {
  const kinds = Object.entries(init.timings) as [Kind, Pick<Timings, 'read'>][]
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

  const gather = shareSamples(init, 'node.speed', () => speedBetween([...samples, sample()]))
  return {
    async speed() {
      const { samples: found, silent } = await gather()
      return { items: addSpeeds(found), silent }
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
        silent,
      }
    },
  }
}

type Timed = OwnSpeed & Pick<SpeedItem, 'kind'>

const isTimed = (speed: OwnSpeed): speed is Timed => !trafficKinds.some(kind => kind === speed.kind)

/** Computes the differences between the samples, per name. */
export function speedBetween(samples: readonly ReadonlyMap<string, Timing>[]): readonly OwnSpeed[] {
  const [first] = samples
  return [...(samples.at(-1) ?? [])].flatMap(([key, last]) => {
    const before = first?.get(key) ?? noTiming
    if (last.count === before.count) return []
    const [kind = '', ...name] = key.split(' ')
    const totals = samples.map(each => each.get(key)?.count ?? 0)
    return [
      {
        kind: kind as Kind,
        name: name.join(' '),
        perMinute: totals.slice(1).map((count, index) => count - (totals[index] ?? 0)),
        rejected: last.rejected - before.rejected,
        failed: last.failed - before.failed,
        counts: last.counts.map((count, index) => count - (before.counts[index] ?? 0)),
      },
    ]
  })
}

/** Sums the measurements of all nodes, and sorts them by total time, largest first. */
export function addSpeeds(found: readonly OwnSpeed[]): readonly SpeedItem[] {
  const items = [
    ...Map.groupBy(found.filter(isTimed), ({ kind, name }) => `${kind} ${name}`).values(),
  ].flatMap((same): SpeedItem[] => {
    const [one] = same
    if (one === undefined) return []
    const sum = (read: (speed: OwnSpeed) => number): number => same.reduce((all, each) => all + read(each), 0)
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
  })
  return items.toSorted((a, b) => b.count * b.p50Ms - a.count * a.p50Ms)
}
