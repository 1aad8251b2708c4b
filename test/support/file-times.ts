// Records the CPU time and the waiting time of each test file, and turns the records into a table.
import { appendFileSync, readFileSync } from 'node:fs'

interface FileTime {
  readonly file: string
  readonly wallSeconds: number
  /** The CPU time of the process and its threads. */
  readonly ownSeconds: number
  readonly childSeconds: number
}

/** Linux reports times in this unit on every architecture that Node.js supports. */
const ticksPerSecond = 100

/** The times of this process at its last record, for each file of records. */
const recorded = new Map<string, { wall: number; own: number; children: number }>()

/** Appends the time that this process has used since its last record to the file `records`. */
export function recordTime(records: string, file: string): void {
  const { user, system } = process.cpuUsage()
  const used = { wall: process.uptime(), own: (user + system) / 1e6, children: readChildSeconds() }
  const before = recorded.get(records) ?? { wall: 0, own: 0, children: 0 }
  recorded.set(records, used)
  const time: FileTime = {
    file,
    wallSeconds: used.wall - before.wall,
    ownSeconds: used.own - before.own,
    childSeconds: used.children - before.children,
  }
  appendFileSync(records, `${JSON.stringify(time)}\n`)
}

/** Counts the descendants whose exit their parent has seen. Node.js has no portable way to ask for that. */
function readChildSeconds(): number {
  if (process.platform !== 'linux') return 0
  const stat = readFileSync('/proc/self/stat', 'utf8')
  // These are `cutime` and `cstime`. The name before them may contain spaces.
  const [user, system] = stat
    .slice(stat.lastIndexOf(')') + 2)
    .split(' ')
    .slice(13, 15)
  return (Number(user) + Number(system)) / ticksPerSecond
}

function readTimes(records: string): FileTime[] {
  const lines = readFileSync(records, 'utf8').split('\n').slice(0, -1)
  return lines.map(line => JSON.parse(line))
}

/** Returns a heading, the totals, and a line for each file, the most CPU time first. */
export function formatTimes(records: string): string {
  const rows = readTimes(records)
    .map(({ file, wallSeconds: wall, ownSeconds, childSeconds: children }) => {
      const cpu = ownSeconds + children
      return { file, cpu, children, waiting: Math.max(0, wall - cpu), wall }
    })
    .sort((a, b) => b.cpu - a.cpu)
  const columns = ['cpu', 'children', 'waiting', 'wall'] as const
  const format = (name: string, cell: (column: (typeof columns)[number]) => string): string =>
    `${columns.map(column => cell(column).padStart(9)).join('')}  ${name}\n`
  return [
    format('(seconds)', column => column),
    format('total', column => rows.reduce((sum, row) => sum + row[column], 0).toFixed(1)),
    ...rows.map(row => format(row.file, column => row[column].toFixed(1))),
  ].join('')
}

/** Returns the CPU seconds of each test file in a table from `formatTimes`. The programs of shared processes are omitted. */
export function parseTimes(table: string): [file: string, cpuSeconds: number][] {
  const rows = table.matchAll(/^ *(\d+\.\d)(?: +\d+\.\d){3} {2}(test[/\\].+)$/gm)
  return [...rows].map(([, cpu, file = '']) => [file.replaceAll('\\', '/'), Number(cpu)])
}
