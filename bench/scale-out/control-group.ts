// Gives an OS process a CPU quota, in a control group of its own below the group of this process. Works with cgroup v1 and v2.
import { accessSync, constants, existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

export interface ControlGroup {
  /** Limits all threads of the process together to this share of one core. Null removes the limit. */
  setQuota(cores: number | null): void
  /** Returns the process to the group that it came from. */
  remove(): void
}

/** A throttled node waits for the rest of the period. The kernel's smallest quota is 1 ms, which is 5 % of this. */
const periodMicros = 20_000

function parentGroup(): { readonly path: string; readonly isUnified: boolean } {
  const groups = readFileSync('/proc/self/cgroup', 'utf8')
    .trim()
    .split('\n')
    .map(line => line.split(':'))
  const own = (controller: string): string | undefined =>
    groups.find(([, controllers]) => controllers?.split(',').includes(controller))?.[2]
  const legacy = own('cpu')
  return legacy === undefined
    ? { path: join('/sys/fs/cgroup', own('') ?? ''), isUnified: true }
    : { path: join('/sys/fs/cgroup/cpu', legacy), isUnified: false }
}

/** Returns why this process cannot set quotas, or null if it can. */
export function quotasAreMissing(): string | null {
  if (process.platform !== 'linux') return 'it needs the control groups of Linux'
  const { path, isUnified } = parentGroup()
  try {
    accessSync(join(path, 'cgroup.procs'), constants.W_OK)
  } catch {
    return `it creates control groups in ${path}, so it needs root`
  }
  const hasQuotas = isUnified
    ? readFileSync(join(path, 'cgroup.subtree_control'), 'utf8').split(/\s/).includes('cpu')
    : existsSync(join(path, 'cpu.cfs_quota_us'))
  return hasQuotas
    ? null
    : `the groups below ${path} have no cpu controller; run it in a group whose children have one`
}

export function createControlGroup(pid: number): ControlGroup {
  const { path: parent, isUnified } = parentGroup()
  const path = join(parent, `glyn-bench-${pid}`)
  mkdirSync(path)
  if (!isUnified) writeFileSync(join(path, 'cpu.cfs_period_us'), `${periodMicros}`)
  writeFileSync(join(path, 'cgroup.procs'), `${pid}`)
  return {
    setQuota(cores) {
      const micros = cores === null ? null : Math.round(cores * periodMicros)
      if (isUnified) writeFileSync(join(path, 'cpu.max'), `${micros ?? 'max'} ${periodMicros}`)
      else writeFileSync(join(path, 'cpu.cfs_quota_us'), `${micros ?? -1}`)
    },
    remove() {
      for (const member of readFileSync(join(path, 'cgroup.procs'), 'utf8').split('\n').filter(Boolean))
        writeFileSync(join(parent, 'cgroup.procs'), member)
      rmdirSync(path)
    },
  }
}
