// Implements `--within <seconds>`, with which a slow machine skips some test files instead of missing its deadline.
import { spawnSync } from 'node:child_process'
import { lastRelease, releases } from '../released/check-out.ts'
import { exitWithUsageError } from './parse-flags.ts'
import { expectedSeconds, readRecordedTimes } from './recorded-times.ts'
import { checkout } from './test-files.ts'

const requiredFolders = ['test/released/', 'test/package/']
/** A run that skips a larger share of the recorded time proves too little. */
const skippedShareMax = 1 / 4

/** Returns the end of the time in which files may run, in milliseconds since 1970. The time counts from the start of this process. */
export function parseDeadline(seconds: string): number {
  if (/^\d+$/.test(seconds)) return performance.timeOrigin + 1000 * Number(seconds)
  const found = seconds === '' ? '--within has no value' : `--within ${seconds} is not a number of seconds`
  return exitWithUsageError(`${found}. Write a whole number, such as --within 3600.`)
}

/** The required files run first, and are never skipped. */
export function splitRequired(files: readonly string[]): { required: string[]; optional: string[] } {
  const changed = new Set([
    ...listWithGit('diff', '--name-only', '--no-renames', `${releases.get(lastRelease)}`),
    ...listWithGit('ls-files', '--others', '--exclude-standard'),
  ])
  const isRequired = (file: string): boolean =>
    changed.has(file) || requiredFolders.some(folder => file.startsWith(folder))
  return { required: files.filter(isRequired), optional: files.filter(file => !isRequired(file)) }
}

function listWithGit(...args: readonly string[]): string[] {
  const options = { cwd: checkout, encoding: 'utf8', timeout: 60_000 } as const
  const { status, stdout, stderr, error } = spawnSync('git', [...args, '-z', '--', 'test'], options)
  if (status === 0) return stdout.split('\0')
  return exitWithUsageError(
    `--within needs the test files that changed since release ${lastRelease}, but git failed: ${error?.message ?? stderr.trim()}\n` +
      'Use a clone with the whole history, or omit --within.',
  )
}

/** Names the skipped files, and the command that runs them. */
export function judgeSkipped(
  skipped: readonly string[],
  all: readonly string[],
  command: string,
): { report: string; isAcceptable: boolean } {
  const times = readRecordedTimes()
  const secondsOf = (files: readonly string[]): number =>
    files.reduce((sum, file) => sum + expectedSeconds(file, times), 0)
  const share = secondsOf(skipped) / secondsOf(all)
  const isAcceptable = share <= skippedShareMax
  const lines = [
    `These files did not fit into the time, and did not run. They have ${(100 * share).toFixed(1)} % of the recorded time:`,
    ...skipped.map(file => `  ${file}`),
    `Run them with: ${command} -- ${skipped.join(' ')}`,
    ...(isAcceptable
      ? []
      : [
          `The run fails, because it may skip at most ${100 * skippedShareMax} %. Use a faster machine, or allow more time.`,
        ]),
  ]
  return { report: `${lines.join('\n')}\n`, isAcceptable }
}
