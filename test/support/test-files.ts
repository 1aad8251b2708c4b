// Finds the test files of `npm test` and `npm run test:system`, and decides which of them share a process.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

export const checkout = join(import.meta.dirname, '../..')

/** The parts of `npm run test:system`, with the endings of their files. */
export const systemParts = { real: '.system.ts', long: '.long.ts', edge: '.edge.ts' } as const

const ownProcess = /^\/\/ Runs in its own process: /m

/**
 * The folders whose files share a process. The first match counts. Each process spends seconds on loading and compiling
 * the source, so there are few. All run at once. Those that often wait have less work, so that no core is idle at the end.
 */
const groups: Readonly<Record<string, readonly string[]>> = {
  storage: ['aggregates', 'features/archive', 'properties', 'raft', 'replication', 'store'],
  features: ['features'],
  readers: ['diagnosis', 'log-engine', 'plugin', 'pubsub', 'readers', 'sim'],
  interfaces: ['cli', 'client', 'server'],
  others: [],
}

/** Returns paths relative to the checkout, sorted. */
export function findTestFiles(ending: string): string[] {
  return readdirSync(join(checkout, 'test'), { recursive: true, encoding: 'utf8' })
    .filter(file => file.endsWith(ending) && !file.includes('node_modules'))
    .map(file => `test/${file.replaceAll('\\', '/')}`)
    .sort()
}

/** The `.test.ts` files of a group share a process. All other files run alone. */
export function groupFiles(files: readonly string[]): { alone: string[]; shared: Map<string, string[]> } {
  const isAlone = (file: string): boolean =>
    !file.endsWith('.test.ts') || ownProcess.test(readFileSync(join(checkout, file), 'utf8'))
  const groupOf = (file: string): string =>
    Object.entries(groups).find(([, folders]) =>
      folders.some(folder => file.startsWith(`test/${folder}/`)),
    )?.[0] ?? 'others'
  const names = Object.keys(groups)
  const sharing = files
    .filter(file => !isAlone(file))
    .toSorted((a, b) => names.indexOf(groupOf(a)) - names.indexOf(groupOf(b)))
  return { alone: files.filter(isAlone), shared: Map.groupBy(sharing, groupOf) }
}
