// Formats a report as Markdown, for the terminal and for the pages of the manual.
import { driftOf, usualSpeed } from '../drift.ts'
import type { MachineFacts } from '../machine.ts'
import { excerptOf } from './excerpts.ts'
import { type Bound, type Figure, findFigure, type Row, type TableName, tableHeadings } from './figures.ts'
import { labels } from './labels.ts'
import { type Report, rowsOf } from './report.ts'

const peers: readonly string[] = [labels.emmett, labels.restate, labels.nats]
const list = new Intl.ListFormat('en-GB')

/** Three significant digits are more than two runs agree on. */
function formatFigure({ value, unit, required, goal }: Figure, showsGoal: boolean): string {
  const text = `${value.toLocaleString('en', { maximumSignificantDigits: 3 })} ${unit}`.trim()
  const verdicts = [...judge(value, 'required', required), ...judge(value, 'goal', goal)]
  return showsGoal && verdicts.length > 0 ? `${text} (${verdicts.join('; ')})` : text
}

function judge(value: number, name: string, bound: Bound | undefined): string[] {
  if (bound === undefined) return []
  const [limit, isReached] =
    'min' in bound ? [`≥ ${bound.min}`, value >= bound.min] : [`≤ ${bound.max}`, value <= bound.max]
  return [`${name} ${limit}: ${isReached ? 'reached' : 'missed'}`]
}

function formatTable(heading: string, rows: readonly Row[], showsGoals = false): string {
  const columns = [...new Set(rows.flatMap(({ figures }) => Object.keys(figures)))]
  const cellsOf = ({ figures }: Row): string[] =>
    columns.map(column => (figures[column] === undefined ? '–' : formatFigure(figures[column], showsGoals)))
  return [
    [heading, ...columns],
    ['---', ...columns.map(() => '---:')],
    ...rows.map(one => [one.label, ...cellsOf(one)]),
  ]
    .map(cells => `| ${cells.join(' | ')} |`)
    .join('\n')
}

function describeDrift({ results }: Report): string {
  const usual = usualSpeed(results)
  if (usual === null) return ''
  const speed = formatFigure({ value: usual, unit: '' }, false)
  const percent = Math.ceil(100 * driftOf(results, usual))
  return `\nBetween the measurements, a fixed probe of CPU and disk stayed within ${percent} % of ${speed} steps per second.`
}

const describeHardware = ({ date, cores, processor, memoryBytes, fsyncsPerSecond }: MachineFacts): string =>
  `on ${date.slice(0, 10)} with ${cores} cores (${processor}), ${Math.round(memoryBytes / 2 ** 30)} GiB of memory, ` +
  `and a disk that completes ${formatFigure({ value: fsyncsPerSecond, unit: '' }, false)} fsyncs per second`

/** Returns a note for a table whose rows were all measured after the run, and otherwise nothing. */
function describeOrigin({ results }: Report, name: TableName): string {
  const sources = results.filter(({ rows }) => rows.some(({ table }) => table === name))
  const machine = sources.every(source => source.machine !== undefined) ? sources[0]?.machine : undefined
  return machine === undefined ? '' : `\n\nThis table was measured separately, ${describeHardware(machine)}.`
}

function describeMachine(report: Report): string {
  const { machine, isQuick, results } = report
  const { system, node } = machine
  const software = [system, `Node.js ${node}`, ...new Set(results.flatMap(result => result.software))]
  return (
    `Measured ${describeHardware(machine)}.\n` +
    `Software: ${list.format(software)}.${describeDrift(report)}${isQuick ? '\nThis was a --quick run, which is too short to quote.' : ''}`
  )
}

/** Says in one sentence how one node compares with the other single-node systems. Returns nothing without both sides. */
function compare(rows: readonly Row[]): string {
  const ours = rows.find(({ label }) => label === labels.oneNode)
  const theirs = rows.filter(({ label }) => peers.includes(label))
  if (ours === undefined || theirs.length === 0) return ''
  const verdicts = Map.groupBy(theirs, ({ figures }) => {
    const wins = Object.entries(ours.figures).map(([load, { value }]) => value > (figures[load]?.value ?? 0))
    if (wins.every(Boolean)) return 'faster'
    return wins.some(Boolean) ? 'mixed' : 'slower'
  })
  const clauses = [...verdicts].map(([verdict, systems]) => {
    const names = list.format(systems.map(({ label }) => label.replace(/, .+/, '')))
    return verdict === 'mixed' ? `faster than ${names} only at some loads` : `${verdict} than ${names}`
  })
  return `On one node, glyn-node is ${clauses.join(', and ')}.`
}

/** The README's table: throughput and failover, followed by how glyn-node compares. */
function formatHeadline(rows: readonly Row[]): string | null {
  const failover = Object.entries({
    'failover after a kill': labels.killed,
    'failover after a freeze': labels.frozen,
  }).flatMap(([column, label]) => {
    const figure = findFigure(rows, 'failover', label, 'median')
    return figure === undefined ? [] : [[column, figure] as const]
  })
  const systems = rows
    .filter(({ table }) => table === 'throughput')
    .map(one =>
      one.label === labels.threeNodes
        ? { ...one, figures: { ...one.figures, ...Object.fromEntries(failover) } }
        : one,
    )
  if (systems.length === 0) return null
  return [formatTable(tableHeadings.throughput, systems), compare(systems)].join('\n\n').trim()
}

/** Draws a row as bars of text, which every viewer of Markdown can show. */
function formatPlot(heading: string, { label, figures }: Row): string {
  const bars = Object.entries(figures).map(
    ([column, { value }]) =>
      `${column.padStart(heading.length)} │${'█'.repeat(Math.round(40 * value))} ${value.toFixed(2)}`,
  )
  return ['```text', `${heading} │ ${label}`, ...bars, '```'].join('\n')
}

/** Returns the blocks that a page can include, by name. A table without rows is absent. */
export function blocksOf(report: Report, showsGoals = false): Map<string, string> {
  const rows = rowsOf(report)
  const blocks = new Map([['machine', describeMachine(report)]])
  for (const [name, heading] of Object.entries(tableHeadings) as [TableName, string][]) {
    const own = rows.filter(({ table }) => table === name)
    const origin = describeOrigin(report, name)
    if (own.length > 0) blocks.set(name, formatTable(heading, own, showsGoals) + origin)
    const excerpt = excerptOf(name, own)
    if (excerpt.length > 0) blocks.set(`${name}/excerpt`, formatTable(heading, excerpt) + origin)
  }
  const curve = rows.find(({ table }) => table === 'overload-curve')
  if (curve !== undefined) blocks.set(curve.table, formatPlot(tableHeadings[curve.table], curve))
  const headline = formatHeadline(rows)
  if (headline !== null) blocks.set('readme', headline)
  return blocks
}

/** Formats everything for the terminal. The README's table comes last, ready to paste. */
export function formatReport(report: Report): string {
  const blocks = [...blocksOf(report, true)].filter(([name]) => name !== 'throughput' && !name.includes('/'))
  return [
    ...blocks.map(([name, text]) => `## ${name}\n\n${text}`),
    ...(report.problems.length === 0 ? [] : ['## problems', ...report.problems]),
  ].join('\n\n')
}
