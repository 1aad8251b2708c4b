// Finds the test files of `npm test` and `npm run test:system`, and decides which of them share a process.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

export const checkout = join(import.meta.dirname, '../..')

/** The parts of `npm run test:system`, with the endings of their files. */
export const systemParts = {
  slow: '.slow.ts',
  real: '.system.ts',
  long: '.long.ts',
  edge: '.edge.ts',
} as const

/**
 * These files differ only in their cost. They need neither a build nor another program, so the second engine and
 * `npm run mutate` use both.
 */
export const runsFromSource = (file: string): boolean => /\.(test|slow)\.ts$/.test(file)

export const asksForOwnProcess = (file: string): boolean =>
  /^\/\/ Runs in its own process: /m.test(readFileSync(join(checkout, file), 'utf8'))

/**
 * The folders whose `.test.ts` files share a process. The first match counts. Each process spends seconds on loading and compiling
 * the source, so there are few. All run at once. Those that often wait have less work, so that no core is idle at the end.
 */
const groups: Readonly<Record<string, readonly string[]>> = {
  storage: ['aggregates', 'features/archive', 'properties', 'raft', 'replication', 'store'],
  features: ['features'],
  readers: ['diagnosis', 'log-engine', 'offline', 'plugin', 'pubsub', 'readers', 'sim'],
  interfaces: ['cli', 'client', 'server'],
  others: [],
}

/** The folders whose `.long.ts` and `.system.ts` files share processes. The others mostly test child processes or the process itself. */
const sharingFolders = [
  'cli',
  'client',
  'cluster',
  'diagnosis',
  'features',
  'log-engine',
  'node',
  'offline',
  'raft',
  'readers',
  'server',
  'sim',
]
const systemFilesPerProcessMax = 15
/** A short list of files must still keep the `jobs` of .taprc busy. */
const systemProcessesMin = 4

/** Returns paths relative to the checkout, sorted. */
export function findTestFiles(ending: string): string[] {
  return readdirSync(join(checkout, 'test'), { recursive: true, encoding: 'utf8' })
    .filter(file => file.endsWith(ending) && !file.includes('node_modules'))
    .map(file => `test/${file.replaceAll('\\', '/')}`)
    .sort()
}

/** Sorts files into those that run alone, and the named groups that share a process. */
export function groupFiles(files: readonly string[]): { alone: string[]; shared: Map<string, string[]> } {
  const sharing = files.filter(file => !asksForOwnProcess(file))
  const shared = new Map([
    ...groupQuickFiles(sharing),
    ...groupSystemFiles(sharing, 'slow'),
    ...groupSystemFiles(sharing, 'long'),
    ...groupSystemFiles(sharing, 'real'),
  ])
  const grouped = new Set([...shared.values()].flat())
  return { alone: files.filter(file => !grouped.has(file)), shared }
}

const isInside = (file: string, folders: readonly string[]): boolean =>
  folders.some(folder => file.startsWith(`test/${folder}/`))

function groupQuickFiles(files: readonly string[]): Map<string, string[]> {
  const groupOf = (file: string): string =>
    Object.entries(groups).find(([, folders]) => isInside(file, folders))?.[0] ?? 'others'
  const names = Object.keys(groups)
  const sorted = files
    .filter(file => file.endsWith('.test.ts'))
    .toSorted((a, b) => names.indexOf(groupOf(a)) - names.indexOf(groupOf(b)))
  return Map.groupBy(sorted, groupOf)
}

/** Neighbours share a process, because they run the same code. */
function groupSystemFiles(files: readonly string[], part: 'slow' | 'long' | 'real'): [string, string[]][] {
  const sharing = files
    .filter(file => file.endsWith(systemParts[part]))
    .filter(file => part === 'slow' || isInside(file, sharingFolders))
  const size = Math.min(systemFilesPerProcessMax, Math.ceil(sharing.length / systemProcessesMin))
  const chunks = Map.groupBy(sharing, (_, index) => `${part}-${Math.floor(index / size) + 1}`)
  return [...chunks].filter(([, chunk]) => chunk.length > 1)
}
