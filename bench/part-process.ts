// Starts the OS process of a part. The part and its children form one process group, so that none outlives the bench.
import { spawn } from 'node:child_process'
import { join } from 'node:path'
import type { Part } from './parts.ts'
import type { PartOutput } from './report/report.ts'
import type { BenchSettings } from './settings.ts'

const cleanUpTimeoutMs = 10_000

export function runPartProcess(
  part: Part,
  settings: BenchSettings,
  signal: AbortSignal,
): Promise<PartOutput> {
  const timeoutMs = (part.isOptIn ? 240 : 20) * 60_000
  const file = join(import.meta.dirname, part.isPeer ? 'peers' : '', `${part.name}.ts`)
  return new Promise<string>((resolve, reject) => {
    const child = spawn(process.execPath, [file, JSON.stringify(settings)], {
      stdio: ['ignore', 'pipe', 'inherit'],
      detached: true,
    })
    let output = ''
    let stopReason = ''
    child.stdout.setEncoding('utf8').on('data', chunk => (output += chunk))
    const killGroup = (): void => {
      try {
        if (child.pid !== undefined) process.kill(-child.pid, 'SIGKILL')
      } catch (error) {
        // ESRCH means that every process of the group has already exited.
        if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
      }
    }
    let lastResort: NodeJS.Timeout | undefined
    const stop = (reason: string): void => {
      stopReason ||= reason
      child.kill('SIGTERM')
      lastResort ??= setTimeout(killGroup, cleanUpTimeoutMs)
    }
    const timer = setTimeout(() => stop(`it did not finish within ${timeoutMs} ms`), timeoutMs)
    const interrupt = (): void => stop('it was interrupted')
    signal.addEventListener('abort', interrupt)
    child.once('error', reject)
    child.once('close', (code, exitSignal) => {
      clearTimeout(timer)
      clearTimeout(lastResort)
      signal.removeEventListener('abort', interrupt)
      killGroup()
      if (code === 0 && stopReason === '') resolve(output)
      else reject(new Error(stopReason || `it exited with ${code ?? exitSignal}; see its output above`))
    })
  }).then(output => JSON.parse(output) as PartOutput)
}
