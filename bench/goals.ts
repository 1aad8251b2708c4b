// Figures that are compared with a fixed goal, and their table.
import Table from 'cli-table3'

export interface Figure {
  readonly what: string
  readonly value: number
  readonly goal?: { readonly min: number } | { readonly max: number }
}

export function formatFigures(title: string, figures: readonly Figure[]): string {
  const table = new Table({
    style: { head: [], border: [] },
    head: [title, 'measured', 'goal', ''],
    colAligns: ['left', 'right', 'right', 'left'],
  })
  for (const { what, value, goal } of figures) {
    const measured = value.toLocaleString('en', { maximumFractionDigits: value < 100 ? 2 : 0 })
    if (goal === undefined) table.push([what, measured, '', ''])
    else if ('min' in goal)
      table.push([what, measured, `≥ ${goal.min}`, value >= goal.min ? 'reached' : 'missed'])
    else table.push([what, measured, `≤ ${goal.max}`, value <= goal.max ? 'reached' : 'missed'])
  }
  return table.toString()
}
