// The program of a process that the runner has given several test files.
import { appendFileSync } from 'node:fs'
import t, { type Test } from 'tap'
import { recordTime } from './file-times.ts'
import { runInThisProcess } from './shared-process.ts'

/**
 * Starts each file only after the previous one has ended. If the process ends early, the later files therefore do not fail,
 * and the runner gives them a new process.
 */
export async function runGroup(
  files: readonly string[],
  { timeRecords, startedList }: { readonly timeRecords: string; readonly startedList: string },
): Promise<void> {
  let isIdle = false
  // If nothing is left to wake a waiting test, tap ends it, and accepts no further one.
  process.prependOnceListener('beforeExit', () => {
    isIdle = true
  })
  for (const file of files) {
    appendFileSync(startedList, `${file}\n`)
    let hasTimedOut = false
    const watch = (test: Test): void => {
      test.on('subtestAdd', watch).on('complete', () => {
        hasTimedOut ||= test.timedOut
      })
    }
    await runInThisProcess([file], (_, subtest) => watch(subtest))
    recordTime(timeRecords, file)
    // The code of an unfinished test may still be running. It could fail the next file, or keep the process alive.
    if (hasTimedOut || isIdle) {
      if (!isIdle) t.end()
      process.exit(1)
    }
  }
}
