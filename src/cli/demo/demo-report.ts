// Prints the demo's updates. On a terminal, a live table of the nodes appears below the permanent output.
import { Help } from 'commander'
import { continuation } from '../../machine/shell-syntax.ts'
import { createPaint, type Io, type OutputStream, ownEscape, write, writeJson } from '../io.ts'
import { asCalled } from '../output/as-called.ts'
import { formatTable } from '../output/table.ts'
import { formatCount } from '../readers/queries-table.ts'
import type { Comparison, DemoUpdate, NodePicture, PhaseName, Picture } from './demo-update.ts'

/** Wider lines are hard to read. */
const widthMax = 100
const widthDefault = 80
/** The table must not wrap, or the next one would not overwrite it. */
const pictureWidth = 60
/** The interval between pictures when they cannot be overwritten. */
const lastingPictureSeconds = 2

const clearBelow = `${ownEscape}[J`
const upBy = (lines: number): string => (lines === 0 ? '' : `${ownEscape}[1G${ownEscape}[${lines}A`)

export type ReportUpdate = (update: DemoUpdate) => Promise<void>

export function createDemoReport(io: Io, isJson: boolean): ReportUpdate {
  if (isJson) return update => writeJson(io.stdout, update)
  return io.stdout.isTTY === true && widthOf(io.stdout) >= pictureWidth ? onTerminal(io) : inLines(io)
}

function onTerminal(io: Io): ReportUpdate {
  let shown = ''
  const replace = async (lasting: string, picture: string): Promise<void> => {
    const back = upBy(shown.split('\n').length - 1)
    shown = picture
    await write(io.stdout, `${back}${clearBelow}${lasting}${picture}`)
  }
  return update => {
    if (update.event === 'picture') return replace('', `\n${formatPicture(io, update)}`)
    return replace(formatLasting(io, update), update.event === 'end' || update.event === 'kept' ? '' : shown)
  }
}

function inLines(io: Io): ReportUpdate {
  let next = 0
  return async update => {
    if (update.event !== 'picture') return await write(io.stdout, formatLasting(io, update))
    if (update.seconds < next) return
    next = update.seconds + lastingPictureSeconds
    await write(io.stdout, `  ${pictureInOneLine(update)}\n`)
  }
}

const titles: Readonly<Record<PhaseName, string>> = {
  start: 'Three nodes form a cluster',
  deposit: 'Deposits',
  kill: 'One node is killed',
  restart: 'The node restarts',
  compare: 'Verification',
}

const afterwards =
  'To start your own project, run `glyn-node init` and then `glyn-node dev`. `glyn-node --help` lists all commands.'

function formatLasting(io: Io, update: Exclude<DemoUpdate, { event: 'picture' }>): string {
  const paint = createPaint(io, io.stdout)
  const width = Math.min(widthOf(io.stdout), widthMax)
  const wrap = (text: string, indent = ''): string =>
    new Help().boxWrap(text, width - indent.length).replaceAll('\n', `\n${indent}`)
  switch (update.event) {
    case 'phase': {
      const commands = update.commands.map(command =>
        paint('cyan', `  $ ${brokenAt(width - 4, asCalled(io, command))}`),
      )
      return `\n${paint('bold', titles[update.phase])}\n${wrap(update.text)}\n${commands.join('\n')}\n`
    }
    case 'result':
      return `${paint('green', '→')} ${wrap(update.text, '  ')}\n`
    case 'end': {
      const verdict = `${update.ok ? paint('green', '✓') : paint('red', '✗')} ${wrap(update.text, '  ')}\n`
      return `\n${formatBooks(io, update)}\n${verdict}${update.ok ? `\n${wrap(asCalled(io, afterwards))}\n` : ''}`
    }
    case 'kept':
      return `\nThe data and logs of the nodes are kept in: ${update.folder}\n`
  }
}

/** Wraps a long command before its last option, with a shell line continuation. */
function brokenAt(width: number, command: string): string {
  const index = command.lastIndexOf(' --')
  return command.length <= width || index < 0
    ? command
    : `${command.slice(0, index)} ${continuation()}\n     ${command.slice(index)}`
}

function formatBooks(io: Io, { nodes }: Comparison): string {
  const rows = nodes.map(({ name, readModel, history }) => [
    name,
    formatCount(readModel),
    formatCount(history),
  ])
  return formatTable(io, ['node', 'read model', 'history'], rows)
}

function formatPicture(io: Io, { nodes, acknowledged, perSecond, seconds }: Picture): string {
  const paint = createPaint(io, io.stdout)
  const stateOf = ({ state, pid }: NodePicture): string => {
    if (state === 'up') return paint('green', `up, process ${pid}`)
    return paint(state === 'killed' || state === 'ended' ? 'red' : 'yellow', state)
  }
  const rows = nodes.map(node => [node.name, stateOf(node), String(node.leads), sumOf(node)])
  const table = formatTable(io, ['node', 'state', 'leads', 'sum of all balances'], rows)
  const total = `deposits: ${formatCount(perSecond)} per second, ${formatCount(acknowledged)} acknowledged`
  return `${table}${total}${paint('dim', `  ${seconds.toFixed(0)} s; Ctrl-C stops it`)}\n`
}

/** Fits in 80 columns, and shows how many partitions each node leads and each node's sum. */
const pictureInOneLine = ({ nodes, acknowledged, perSecond, seconds }: Picture): string =>
  [
    `${seconds.toFixed(0).padStart(3)} s`,
    `${formatCount(perSecond)}/s`,
    `${formatCount(acknowledged)} acknowledged`,
    `leads ${nodes.map(({ leads }) => leads).join(' ')}`,
    `sums ${nodes.map(node => (node.state === 'up' ? sumOf(node) : node.state)).join(' ')}`,
  ].join(' | ')

const sumOf = ({ sum }: NodePicture): string => (sum === null ? '–' : formatCount(sum))

const widthOf = (stream: OutputStream): number => stream.columns ?? widthDefault
