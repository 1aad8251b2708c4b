// Keeps results in a file, so that an interrupted run resumes, and a repeated one skips the mutants that are killed.
import { hash } from 'node:crypto'
import { existsSync, globSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { checkout } from '../support/test-files.ts'

export type SavedResults = ReturnType<typeof openSavedResults>

const hashOf = (file: string): string => hash('sha1', readFileSync(join(checkout, file)))

/** A result is valid until its test file changes, or any file of `src` or of the tests' helpers. */
export function openSavedResults(path: string) {
  const shared = globSync('{src,test}/**/*.ts', { cwd: checkout }).filter(
    file => !/\.(test|slow|system|long|edge)\.ts$/.test(file),
  )
  const version = hash(
    'sha1',
    [process.env['ENGINE'], process.env['SEED'], ...shared.sort().map(hashOf)].join(),
  )
  const saved = existsSync(path) ? JSON.parse(readFileSync(path, 'utf8')) : undefined
  const tests = saved?.version === version ? saved.tests : {}
  const keys = new Map<string, string>()
  return {
    /** Returns what is known of a test file. The caller adds to it. */
    of(test: string): {
      /** The duration without a mutant. */
      ms?: number
      /** By id. `reached` means that the test has yet to run with that mutant. */
      readonly mutants: Record<string, 'unreached' | 'reached' | 'passed' | 'failed' | 'timeout'>
    } {
      const key = keys.get(test) ?? `${test} ${hashOf(test)}`
      keys.set(test, key)
      tests[key] ??= { mutants: {} }
      return tests[key]
    },
    save(): void {
      mkdirSync(dirname(path), { recursive: true })
      writeFileSync(`${path}.${process.pid}`, JSON.stringify({ version, tests }))
      renameSync(`${path}.${process.pid}`, path)
    },
  }
}
