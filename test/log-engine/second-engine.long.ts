// The tests that start whole nodes on virtual time run here once more, with a Store instead of Raft. Arguments select
// folders or files.
// Runs in its own process: it chooses the engine of every node.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { runInThisProcess } from '../support/shared-process.ts'
import { checkout, findTestFiles, runsFromSource } from '../support/test-files.ts'
import { excludedFiles, excludedTests } from './second-engine-exceptions.ts'

process.env['ENGINE'] = 'database'
t.setTimeout(20 * 60_000)

const chosen = process.argv.slice(2)
const candidates = findTestFiles('.ts')
  .filter(runsFromSource)
  .filter(file => /(virtual-cluster|served-world)\.ts'/.test(readFileSync(join(checkout, file), 'utf8')))
const excluded = Object.values(excludedFiles).flat()
const files = candidates.filter(
  file =>
    !excluded.some(path => file.startsWith(`test/${path}`)) &&
    (chosen.length === 0 || chosen.some(path => file.startsWith(path))),
)

/** The exceptions for single tests that no test has matched yet. */
const unused = new Set(Object.values(excludedTests).flat())

function omitExceptions(file: string, subtest: Test): void {
  const own = [...unused].filter(([path]) => file.startsWith(`test/${path}.`))
  const { test } = subtest
  Object.assign(subtest, {
    test(name: string, ...rest: unknown[]) {
      const exception = own.find(([, beginning]) => name.startsWith(beginning))
      if (exception === undefined) return Reflect.apply(test, subtest, [name, ...rest])
      unused.delete(exception)
      return Promise.resolve()
    },
  })
}

runInThisProcess(files, omitExceptions)

t.test('every exception names a test that exists', async t => {
  t.same(
    excluded.filter(path => !candidates.some(file => file.startsWith(`test/${path}`))),
    [],
  )
  if (chosen.length === 0) t.same([...unused], [])
})
