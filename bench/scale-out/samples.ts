// Turns what the nodes of a cluster have spent during a load into a rate, and into costs per request.

/** The totals of one node. Threads are in microseconds of CPU time, and `other` is mostly V8's compilers and collectors. */
export type Costs = Readonly<Record<Thread | 'bytes', number>>

export const threads = ['main', 'store', 'query', 'other'] as const
export type Thread = (typeof threads)[number]

export interface Sample {
  /** The requests that have succeeded. */
  readonly count: number
  /** The requests that a node has refused as overloaded. */
  readonly refused: number
  readonly seconds: number
  /** By node. */
  readonly before: readonly Costs[]
  readonly after: readonly Costs[]
}

export interface Summary {
  readonly perSecond: number
  readonly refusedShare: number
  /** What all nodes send to each other, per request. */
  readonly bytes: number
  /** The share of a core that the busiest node uses, and the mean of all nodes. */
  readonly busiestCores: number
  readonly meanCores: number
  /** The share of each thread in the CPU time of the busiest node. */
  readonly busiestThreads: ReadonlyMap<Thread, number>
}

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0)

export function summarize(samples: readonly Sample[]): Summary {
  const total = (name: 'count' | 'refused' | 'seconds'): number => sum(samples.map(sample => sample[name]))
  const spent = (node: number, name: keyof Costs): number =>
    sum(samples.map(({ before, after }) => (after[node]?.[name] ?? 0) - (before[node]?.[name] ?? 0)))
  const nodes = [...(samples[0]?.after ?? []).keys()]
  const micros = nodes.map(node => sum(threads.map(thread => spent(node, thread))))
  const most = Math.max(...micros)
  return {
    perSecond: total('count') / total('seconds'),
    refusedShare: total('refused') / (total('count') + total('refused')),
    bytes: sum(nodes.map(node => spent(node, 'bytes'))) / total('count'),
    busiestCores: most / 1e6 / total('seconds'),
    meanCores: sum(micros) / nodes.length / 1e6 / total('seconds'),
    busiestThreads: new Map(threads.map(thread => [thread, spent(micros.indexOf(most), thread) / most])),
  }
}
