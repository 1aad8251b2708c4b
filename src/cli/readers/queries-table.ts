// Formats the table of queries: one row for the serving version, and another for a version that is being built.
import { basename } from 'node:path'
import { describeFailedAnswer } from '../../api/readers/describe-answers.ts'
import { describeLastVerification } from '../../api/readers/describe-verification.ts'
import type { QueryStatus } from '../../api/readers/queries-api.ts'
import { createPaint, type Io } from '../io.ts'
import { formatLines, showText } from '../output/show-value.ts'
import { formatTable } from '../output/table.ts'

const barWidth = 20
/** The maximum length of an error message if the terminal's width is unknown. */
const errorLengthDefault = 160
const errorLengthMin = 40
/** The approximate total width of the other columns. */
const otherColumns = 109

export function formatQueries(io: Io, queries: readonly QueryStatus[]): string {
  if (queries.length === 0) return 'no queries; add a file to the queries folder of the config directory\n'
  const rows = queries.flatMap(query => [ownRow(io, query), ...buildRow(io, query)])
  const head = ['query', 'version', 'state', 'behind', 'seconds', 'events/s', 'busy', 'parked', 'last error']
  return `${formatTable(io, head, rows)}${formatCopies(queries)}${formatFailedAnswers(queries)}${formatVerifications(queries)}`
}

function formatCopies(queries: readonly QueryStatus[]): string {
  const lines = queries.flatMap(({ name, copies }) =>
    copies === undefined ? [] : `${name}: ${describeCopies(copies)}`,
  )
  return lines.length === 0 ? '' : `\n${formatLines(lines)}`
}

function describeCopies({ wanted, nodes, retiring, answeredBy }: NonNullable<QueryStatus['copies']>): string {
  if (nodes.length === 0)
    return 'not placed yet, so every node runs it; placing needs all members on this release'
  return [
    `${nodes.length === wanted ? '' : `${nodes.length} of `}${wanted} ${wanted === 1 ? 'copy' : 'copies'}, on ${nodes.join(', ')}`,
    ...(retiring.length === 0 ? [] : [`moving from ${retiring.join(', ')}`]),
    ...(typeof answeredBy === 'string' ? [`the row above shows the copy on ${answeredBy}`] : []),
    ...(answeredBy === null ? ['no copy can be reached'] : []),
  ].join('; ')
}

function formatFailedAnswers(queries: readonly QueryStatus[]): string {
  const lines = queries.flatMap(({ name, failedAnswers = [] }) =>
    failedAnswers
      .filter(({ state }) => state !== 'recovered')
      .map(answer => `${name}: ${describeFailedAnswer(answer)}`),
  )
  return lines.length === 0 ? '' : `\n${formatLines(lines)}`
}

function formatVerifications(queries: readonly QueryStatus[]): string {
  const lines = queries.flatMap(({ name, verification }) => {
    if (verification === undefined) return []
    const { progress } = verification
    return `${name}: ${describeLastVerification(verification)}${progress === null ? '' : ` ${formatProgress(progress)}`}`
  })
  return lines.length === 0 ? '' : `\n${formatLines(lines)}`
}

/** Formats progress as `████████░░░░  67%`. */
export function formatProgress({ done, total }: { readonly done: number; readonly total: number }): string {
  const share = total === 0 ? 1 : Math.min(1, done / total)
  const full = Math.floor(share * barWidth)
  return `${'█'.repeat(full)}${'░'.repeat(barWidth - full)} ${String(Math.floor(share * 100)).padStart(3)}%`
}

function ownRow(io: Io, query: QueryStatus): string[] {
  const { name, version, state, lag, lagSeconds, ratePerSecond, parked, progress, lastError } = query
  const shown = query.incomplete?.progress ?? progress
  const bar = shown === null ? '' : ` ${formatProgress(shown)}`
  return [
    name,
    String(version),
    `${paintState(io, state)}${bar}`,
    formatCount(lag),
    lag === 0 ? '0' : formatSeconds(lagSeconds),
    formatCount(ratePerSecond),
    formatBusy(query.busyShare),
    parked === 0 ? '0' : createPaint(io, io.stdout)('yellow', formatCount(parked)),
    formatError(io, query, lastError),
  ]
}

function buildRow(io: Io, query: QueryStatus): string[][] {
  const { building } = query
  if (building === null) return []
  const { version, state, progress, ratePerSecond, lastError } = building
  const isHealthy = state === 'catching-up' || state === 'running' || state === 'loading'
  const what = building.hasTooManyParked === true ? 'blocked' : isHealthy ? 'building' : state
  return [
    [
      '  next',
      String(version),
      `${paintState(io, what)} ${formatProgress(progress)}`,
      formatCount(progress.total - progress.done),
      '',
      formatCount(ratePerSecond),
      '',
      '',
      formatError(io, query, lastError),
    ],
  ]
}

const formatBusy = (share: number | undefined): string =>
  share === undefined ? '' : `${(share * 100).toFixed(1)}%`

function paintState(io: Io, state: string): string {
  const paint = createPaint(io, io.stdout)
  if (state === 'running') return paint('green', state)
  if (state === 'failed' || state === 'stopped') return paint('red', state)
  return paint('yellow', state)
}

function formatError(io: Io, { file }: QueryStatus, error: QueryStatus['lastError']): string {
  if (error === null) return ''
  const { message, time } = error
  const own = (file === null ? message : message.replaceAll(file, basename(file))).replaceAll(/\s+/g, ' ')
  // The message comes from a plugin and may contain terminal escape sequences.
  const text = showText(own)
  const { columns } = io.stdout
  const lengthMax =
    columns === undefined ? errorLengthDefault : Math.max(errorLengthMin, columns - otherColumns)
  return `${text.length > lengthMax ? `${text.slice(0, lengthMax)}…` : text} (${time.slice(11, 19)}Z)`
}

export const formatCount = (count: number): string => count.toLocaleString('en')

function formatSeconds(seconds: number): string {
  if (seconds < 10) return seconds.toFixed(1)
  return formatCount(Math.round(seconds))
}
