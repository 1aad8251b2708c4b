// The one shape in which every part reports its results: rows of figures, each of which belongs to a table.

/** The heading of each table's first column. A page includes a table by its key. */
export const tableHeadings = {
  throughput: 'commands per second',
  latency: 'latency of a command',
  'slow-syncs': 'commands per second with slow syncs',
  'cpu-time': 'CPU time per command and node',
  'partition-costs': 'per command, on three nodes together',
  paired: 'commands per second, this checkout ÷ the other',
  'one-partition': 'three nodes',
  'own-writes': 'per second, on three nodes',
  groups: 'three nodes, 32 in flight',
  variants: 'commands per second',
  'hot-aggregate': 'commands per second',
  http: 'requests per second',
  'http-cpu': 'CPU time of the server per request',
  generator: 'CPU time of the load generator per request',
  overload: 'at twice the capacity',
  'overload-curve': 'offered load ÷ capacity',
  failover: 'the leader of a partition',
  log: 'commands per second on one PostgreSQL',
  store: 'commands per second on one PostgreSQL, by adapter',
  'log-failover': 'with the log in PostgreSQL, the leader of a partition',
  'log-cache': 'history of an empty node',
  'log-snapshot': 'age of the oldest snapshot',
  partitions: 'partitions',
  restore: 'step',
  rebuild: 'read model',
  validation: 'validation of stored events',
  queries: 'queries',
  readers: 'readers',
  'reader-ratios': 'ratio of readers',
  watch: 'watchers',
  'own-rows': 'users who watch their own rows',
  visitors: 'visitors',
  start: 'from the start to the first answer',
  crowd: '8,000 streams',
  'stalled-watchers': 'stalled watchers of a 900 KiB answer',
  'large-answers': 'concurrent answers of 200 MB',
  visibility: 'query',
  projection: 'projection',
  orders: 'load',
  activities: 'backlog',
  'rate-limit': 'rate limit',
  'fan-out': 'commands',
  users: 'commands per second',
  'users-cpu': 'CPU time of the server per command',
  routes: 'commands per second',
  'routes-cpu': 'CPU time of the server per command',
  tenants: 'ten users',
  grants: 'granted commands per second',
  isolation: 'isolation',
  'slow-questions': 'a lookup beside a slow question',
  streams: 'sequential commands',
  followers: 'followers of the event stream',
  timers: 'waiting timers in a partition',
  'timer-firing': 'timers on three loaded nodes',
  processes: 'process managers on three nodes',
  workflows: 'runs of three steps per second',
  'workflow-loop': 'time of a step',
  'workflow-variants': 'runs of three steps per second, through the control socket',
  'workflow-gate': 'from the start of a node to the end of a new run',
  backlogs: 'one partition, three nodes',
  joining: 'two nodes join a third',
  'restore-points': 'restore points',
  'cluster-size': 'CPU time per command and node',
  'scale-out': 'successful requests ÷ those of one node',
  'scale-out-details': 'cluster and load',
  'large-clusters': 'simulated nodes',
  threads: 'threads for partitions',
  costs: 'cost',
  'command-growth': 'cost',
  'group-commands': 'a command in a group',
  'busy-join': 'one node copies a history',
  sweep: 'CPU time of a call, at the usual size and at ten times that size',
  'large-states': 'CPU time of a command',
  'test-cluster': 'a simulated day',
  check: 'check against export',
  'check-memory': 'memory of check',
  past: 'query --at against check',
  regroup: 'restore --regroup',
  'unique-values': 'check of unique values',
  erasure: 'a shop with personal data',
  'sql-events': 'sql --events against export',
  cli: 'CPU time of one call',
  history: 'history',
  shop: 'commands to a shop',
  'shop-copies': 'work on the whole history',
  'aged-loads': 'commands to an aged shop',
  'aged-operations': 'operation beside a bystander',
  'aged-copies': 'copy of an aged shop',
  'aged-verification': 'queries verify',
  'aged-defaults': 'defaults on an aged shop',
  'large-build': 'a new query',
  ratios: 'ratio',
} as const

export type TableName = keyof typeof tableHeadings

export type Bound = { readonly min: number } | { readonly max: number }

export interface Figure {
  readonly value: number
  /** Empty for counts and ratios. */
  readonly unit: '' | 's' | 'ms' | 'µs' | 'kB' | 'MB' | '%'
  /** The least that a release must reach. The goal is more ambitious. */
  readonly required?: Bound
  readonly goal?: Bound
}

export interface Row {
  readonly table: TableName
  readonly label: string
  /** By the heading of the column. */
  readonly figures: Readonly<Record<string, Figure>>
}

export const row = (table: TableName, label: string, figures: Row['figures']): Row => ({
  table,
  label,
  figures,
})

export const plain = (value: number): Figure => ({ value, unit: '' })
export const inSeconds = (value: number): Figure => ({ value, unit: 's' })
export const inMs = (value: number): Figure => ({ value, unit: 'ms' })
export const inMicros = (value: number): Figure => ({ value, unit: 'µs' })
export const inKilobytes = (bytes: number): Figure => ({ value: bytes / 1e3, unit: 'kB' })
export const inMegabytes = (bytes: number): Figure => ({ value: bytes / 1e6, unit: 'MB' })
export const inPercent = (share: number): Figure => ({ value: share * 100, unit: '%' })

export const atLeast = (min: number, figure: Figure): Figure => ({ ...figure, goal: { min } })
export const atMost = (max: number, figure: Figure): Figure => ({ ...figure, goal: { max } })

/** Formats a size for a label. */
export const formatCount = (count: number): string => count.toLocaleString('en')

export const inFlightColumn = (inFlight: number): string => `${inFlight} in flight`

/** Returns the middle item. Of the two middle ones, it returns the lower, or their mean if they are numbers. Throws for an empty list. */
export function median<Item>(items: readonly Item[], rankOf: (item: Item) => number): Item {
  const sorted = items.toSorted((a, b) => rankOf(a) - rankOf(b))
  const [lower, upper] = [Math.floor, Math.ceil].map(round => sorted[round((items.length - 1) / 2)])
  if (lower === undefined) throw new Error('there are no samples to take a median of')
  return typeof lower === 'number' && typeof upper === 'number' ? (((lower + upper) / 2) as Item) : lower
}

/** Merges rows with the same table and label. A figure that was measured several times becomes its median. */
export function mergeRows(rows: readonly Row[]): Row[] {
  const groups = Map.groupBy(rows, ({ table, label }) => `${table} ${label}`)
  return [...groups.values()].flatMap(group => {
    const columns = Map.groupBy(
      group.flatMap(({ figures }) => Object.entries(figures)),
      ([column]) => column,
    )
    const medians = [...columns].map(([column, entries]) => {
      const values = entries.map(([, { value }]) => value)
      return [column, { ...entries[0]?.[1], value: median(values, value => value) }]
    })
    return group.slice(0, 1).map(first => ({ ...first, figures: Object.fromEntries(medians) }))
  })
}

export const findFigure = (
  rows: readonly Row[],
  table: TableName,
  label: string,
  column: string,
): Figure | undefined => rows.find(one => one.table === table && one.label === label)?.figures[column]
