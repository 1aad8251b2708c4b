// Finds the test files of `npm test` and `npm run test:system`, and decides which of them share a process.
import { readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'

export const checkout = join(import.meta.dirname, '../..')

/** The parts of `npm run test:system`, with the endings of their files. */
export const systemParts = { real: '.system.ts', long: '.long.ts', edge: '.edge.ts' } as const

const ownProcess = /^\/\/ Runs in its own process: /m

/** Returns paths relative to the checkout, sorted. */
export function findTestFiles(ending: string): string[] {
  return readdirSync(join(checkout, 'test'), { recursive: true, encoding: 'utf8' })
    .filter(file => file.endsWith(ending) && !file.includes('node_modules'))
    .map(file => `test/${file.replaceAll('\\', '/')}`)
    .sort()
}

/** The `.test.ts` files of a folder share a process. All other files run alone. */
export function groupFiles(files: readonly string[]): { alone: string[]; shared: Map<string, string[]> } {
  const isAlone = (file: string): boolean =>
    !file.endsWith('.test.ts') || ownProcess.test(readFileSync(join(checkout, file), 'utf8'))
  const folderOf = (file: string): string => dirname(file).split('/').slice(1, 3).join('-')
  return {
    alone: files.filter(isAlone),
    shared: Map.groupBy(
      files.filter(file => !isAlone(file)),
      folderOf,
    ),
  }
}
