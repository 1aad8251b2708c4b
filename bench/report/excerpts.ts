// The manual shows only some columns of these tables. A page includes one as `<!-- bench: name/excerpt -->`.
import type { Row, TableName } from './figures.ts'

const excerpts: Partial<Record<TableName, readonly string[]>> = {
  latency: ['p50, 1 in flight', 'p50, 32 in flight', 'p99, 32 in flight'],
  shop: ['per second', '÷ empty', 'CPU time per command', 'p99', 'kB written per command', 'memory'],
  timers: ['start', 'memory'],
  history: ['bytes per event'],
}

/** Returns no rows if the table has no excerpt. */
export function excerptOf(table: TableName, rows: readonly Row[]): Row[] {
  const columns = excerpts[table]
  if (columns === undefined) return []
  return rows.map(({ label, figures }) => {
    const chosen = columns.flatMap(column => {
      const figure = figures[column]
      return figure === undefined ? [] : [[column, figure] as const]
    })
    return { table, label, figures: Object.fromEntries(chosen) }
  })
}
