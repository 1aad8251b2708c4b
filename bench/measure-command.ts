// Runs one command of the executable, and measures its time and peak memory.
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { executable } from '../test/support/executable.ts'

/** On Linux, `maxRSS` includes the peak of the parent process. */
const printPeak = `data:text/javascript,${encodeURIComponent(`
  import { existsSync, readFileSync, writeSync } from 'node:fs'
  import { isMainThread } from 'node:worker_threads'
  if (isMainThread) process.on('exit', () => {
    const own = existsSync('/proc/self/status') && /VmHWM:\\s*(\\d+)/.exec(readFileSync('/proc/self/status', 'utf8'))
    writeSync(2, '\\npeak ' + (own ? own[1] : process.resourceUsage().maxRSS))
  })`)}`

/** Throws if the command fails. */
export async function measureCommand(...argv: readonly string[]) {
  const beganAt = performance.now()
  const { stdout, stderr } = await promisify(execFile)(process.execPath, [
    '--import',
    printPeak,
    executable,
    ...argv,
  ])
  const kibibytes = /peak (\d+)$/.exec(stderr)?.[1]
  if (kibibytes === undefined) throw new Error(`${argv[0]} did not report its memory: ${stderr}`)
  return { stdout, seconds: (performance.now() - beganAt) / 1000, bytes: Number(kibibytes) * 1024 }
}
