// The manual shows only some rows and columns of these tables. A page includes one as `<!-- bench: name/excerpt -->`.
import type { Row, TableName } from './figures.ts'

interface Excerpt {
  /** Selects rows by their label. The first group of a match, if there is one, becomes the new label. */
  readonly labels?: RegExp
  readonly columns: readonly string[]
}

const excerpts: Partial<Record<TableName, Excerpt>> = {
  groups: { labels: /aggregate/, columns: ['÷ no group'] },
  partitions: {
    columns: [
      'rate ÷ one partition',
      'characters of a token for all partitions',
      'share of a core, idle node',
      'memory, idle node',
    ],
  },
  'own-rows': { labels: /watchKeys/, columns: ['p99', 'share of a core'] },
  visitors: {
    labels: /^(.* over HTTP\/1\.1), this checkout$/,
    columns: ['p50', 'p99', 'memory per visitor'],
  },
  timers: { columns: ['start', 'memory'] },
  'log-cache': { columns: ['until the node is ready', 'peak memory'] },
  history: { columns: ['bytes per event'] },
}

/** Returns no rows if the table has no excerpt. */
export function excerptOf(table: TableName, rows: readonly Row[]): Row[] {
  const excerpt = excerpts[table]
  if (excerpt === undefined) return []
  return rows.flatMap(({ label, figures }) => {
    const match = (excerpt.labels ?? /^/).exec(label)
    if (match === null) return []
    const chosen = excerpt.columns.flatMap(column => {
      const figure = figures[column]
      return figure === undefined ? [] : [[column, figure] as const]
    })
    return [{ table, label: match[1] ?? label, figures: Object.fromEntries(chosen) }]
  })
}
