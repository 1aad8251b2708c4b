// Turns what the nodes of a cluster have spent into costs per command, and into an estimate for separate machines.

/** The totals of one node. Threads are in microseconds of CPU time, and `other` is mostly V8's compilers and collectors. */
export type Costs = Readonly<
  Record<'main' | 'store' | 'query' | 'other' | 'frames' | 'bytes' | 'syncs', number>
>

export interface Sample {
  readonly count: number
  readonly seconds: number
  /** By node. */
  readonly before: readonly Costs[]
  readonly after: readonly Costs[]
}

/** Per command of the cluster. Frames, bytes and syncs are sums over all nodes. */
export interface Summary extends Pick<Costs, 'frames' | 'bytes' | 'syncs'> {
  readonly busiestThreadMicros: number
  /** The commands per second that machines with two cores would take. */
  readonly estimate: number
  /** The commands per second on this machine. */
  readonly perSecond: number
}

const coresPerMachine = 2
const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0)

export function summarize(samples: readonly Sample[]): Summary {
  const count = sum(samples.map(sample => sample.count))
  const spent = ({ before, after }: Sample, node: number, name: keyof Costs): number =>
    (after[node]?.[name] ?? 0) - (before[node]?.[name] ?? 0)
  const byNode = (...names: (keyof Costs)[]): number[] =>
    (samples[0]?.after ?? []).map(
      (_, node) => sum(samples.flatMap(sample => names.map(name => spent(sample, node, name)))) / count,
    )
  const busiestThreadMicros = Math.max(...byNode('main'), ...byNode('store'), ...byNode('query'))
  const busiestNodeMicros = Math.max(...byNode('main', 'store', 'query', 'other'))
  return {
    frames: sum(byNode('frames')),
    bytes: sum(byNode('bytes')),
    syncs: sum(byNode('syncs')),
    busiestThreadMicros,
    estimate: 1e6 / Math.max(busiestThreadMicros, busiestNodeMicros / coresPerMachine),
    perSecond: count / sum(samples.map(sample => sample.seconds)),
  }
}
