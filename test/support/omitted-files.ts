// Implements `--short` and `--omitted`, which split the system tests by the list in omitted-files.txt.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { exitWithUsageError } from './parse-flags.ts'

export const readOmittedFiles = (): string[] =>
  readFileSync(join(import.meta.dirname, 'omitted-files.txt'), 'utf8')
    .split(/\r?\n/)
    .filter(line => line !== '' && !line.startsWith('#'))

/** Returns the unlisted files for `--short`, the listed ones for `--omitted`, and otherwise all. */
export function filesOfRun(files: readonly string[], args: readonly string[]): readonly string[] {
  const [flag, other] = ['--short', '--omitted'].filter(name => args.includes(name))
  if (flag === undefined) return files
  if (other !== undefined)
    exitWithUsageError('--short and --omitted exclude each other. Give neither to run all files.')
  const omitted = new Set(readOmittedFiles())
  const chosen = files.filter(file => omitted.has(file) === (flag === '--omitted'))
  if (chosen.length === 0) exitWithUsageError(`${flag} leaves none of the chosen files. Run them without it.`)
  return chosen
}
