// Runs the test files that its arguments name, and records when each begins.
import { pathToFileURL } from 'node:url'

const tests = process.argv.splice(2)
if (tests.length === 1) {
  globalThis.mutationTestBegins(tests[0])
  await import(pathToFileURL(tests[0]).href)
} else {
  const { runInThisProcess } = await import('../support/shared-process.ts')
  runInThisProcess(tests, globalThis.mutationTestBegins)
}
