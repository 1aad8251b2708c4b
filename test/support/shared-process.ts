// Runs several test files in one process, one after the other, each as a subtest. The source is then loaded and compiled once.
import { flushCompileCache, registerHooks } from 'node:module'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { isDeepStrictEqual } from 'node:util'
import t, { type Test } from 'tap'
import { hangDeadlineMs } from './hang-deadline.ts'
import { checkout } from './test-files.ts'

/** The subtest of each file, by the URL of the file. The file gets it as the default export of `tap`. */
export const subtests = new Map<string, Test>()

const quickTimeoutMs = 300_000
/** A file that runs alone gets the same time from .taprc. */
const systemTimeoutMs = 600_000

/** The state that one file could leave behind for the next. */
const processState = () => ({
  environment: { ...process.env },
  directory: process.cwd(),
  clock: [setTimeout, setInterval, setImmediate, Date, Date.now, Math.random],
})

registerHooks({
  resolve(specifier, context, next) {
    const { parentURL = '' } = context
    if (specifier !== 'tap' || !subtests.has(parentURL)) return next(specifier, context)
    const source = `import { subtests } from ${JSON.stringify(import.meta.url)}
      export * from ${JSON.stringify(next(specifier, context).url)}
      export default subtests.get(${JSON.stringify(parentURL)})`
    return { url: `data:text/javascript,${encodeURIComponent(source)}`, shortCircuit: true }
  },
})

/** `prepare` gets the subtest of each file before the file runs. */
export async function runInThisProcess(
  files: readonly string[],
  prepare?: (file: string, subtest: Test) => void,
): Promise<void> {
  const endings = files.map(file => {
    const url = pathToFileURL(join(checkout, file)).href
    // This is the folder that the file has when it runs alone.
    const testdir = join(checkout, '.tap/fixtures', file.replaceAll('/', '-'))
    let before = processState()
    const isQuick = file.endsWith('.test.ts')
    const timeout = isQuick ? quickTimeoutMs : systemTimeoutMs
    const ended = t.test(file, { timeout, testdir }, async subtest => {
      // This restarts the runner's deadline for the process, so that earlier files do not use up the time of this one.
      if (!isQuick) t.setTimeout(hangDeadlineMs)
      before = processState()
      subtests.set(url, subtest)
      prepare?.(file, subtest)
      await import(url)
    })
    ended.subtest?.on('end', () => {
      // Otherwise, other threads and processes would strip and compile the same modules until this process exits.
      flushCompileCache()
      const after = processState()
      if (!isDeepStrictEqual(after, before))
        t.strictSame(after, before, `${file} restores the state of the process`)
    })
    return ended
  })
  await Promise.all(endings)
}
