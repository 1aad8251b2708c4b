// The one shape in which every part reports its results: rows of figures, each of which belongs to a table.

/** The heading of each table's first column. A page includes a table by its key. */
export const tableHeadings = {
  throughput: 'commands per second',
  latency: 'latency of a command',
  'cpu-time': 'CPU time per command and node',
  paired: 'commands per second, this checkout ÷ the other',
  'lone-command': 'commands, one at a time',
  variants: 'commands per second',
  'hot-aggregate': 'commands per second',
  http: 'requests per second',
  'http-cpu': 'CPU time of the server per request',
  generator: 'CPU time of the load generator per request',
  overload: 'at twice the capacity',
  'overload-curve': 'offered load ÷ capacity',
  failover: 'the leader of a partition',
  log: 'commands per second on one PostgreSQL',
  'log-failover': 'with the log in PostgreSQL, the leader of a partition',
  queries: 'queries',
  timers: 'waiting timers in a partition',
  workflows: 'workflow runs per second',
  'workflow-loop': 'time of a step',
  'workflow-variants': 'runs of three steps per second, through the control socket',
  'workflow-gate': 'from the start of a node to the end of a new run',
  'scale-out': 'successful requests ÷ those of one node',
  'scale-out-details': 'cluster and load',
  sweep: 'CPU time of a call, at the usual size and at ten times that size',
  cli: 'CPU time of one call',
  history: 'history',
  shop: 'commands to a shop',
  'shop-copies': 'work on the whole history',
  'aged-loads': 'commands to an aged shop',
  'aged-operations': 'operation beside a bystander',
  'aged-copies': 'copy of an aged shop',
  'aged-verification': 'queries verify',
  ratios: 'ratio',
} as const

export type TableName = keyof typeof tableHeadings

export type Bound = { readonly min: number } | { readonly max: number }

export interface Figure {
  readonly value: number
  /** Empty for counts and ratios. */
  readonly unit: '' | 's' | 'ms' | 'µs' | 'MB' | '%'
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
