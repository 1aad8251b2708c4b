// Measures the CPU time of idle systems side by side. The usual counter of a process is too coarse for that.
import { readdirSync, readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { readIfThere } from '../../src/machine/control-groups.ts'

/** Returns the nanoseconds that each living thread of the process and of its children has run. */
function threadTimes(pid: number | undefined): ReadonlyMap<string, number> {
  const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').split(' ').filter(Boolean)
  const files = [pid, ...children].flatMap(one =>
    readdirSync(`/proc/${one}/task`).map(thread => `/proc/${one}/task/${thread}/schedstat`),
  )
  return new Map(files.map(file => [file, Number(readIfThere(file).split(' ')[0])]))
}

/** Returns the milliseconds of CPU time per second. */
export async function idleCpuMs(pid: number | undefined, durationMs: number): Promise<number> {
  const before = threadTimes(pid)
  await sleep(durationMs)
  let ranNs = 0
  for (const [file, ns] of threadTimes(pid)) ranNs += Math.max(0, ns - (before.get(file) ?? 0))
  return ranNs / 1000 / durationMs
}
