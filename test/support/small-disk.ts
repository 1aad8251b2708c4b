// Mounts a small in-memory file system that a test can fill up.
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

const run = (program: string, ...rest: string[]): boolean => spawnSync(program, rest).status === 0

/** Returns undefined if this process may not mount. `size` has the format of `mount`, such as `64m`. */
export function mountSmall(
  size: string,
): { readonly directory: string; readonly unmount: () => void } | undefined {
  const directory = mkdtempSync(join(tmpdir(), 'glyn-disk-'))
  const isMounted = run('mount', '-t', 'tmpfs', '-o', `size=${size}`, 'glyn-test', directory)
  const unmount = (): void => {
    if (isMounted) run('umount', '-l', directory)
    rmdirSync(directory)
  }
  if (isMounted) return { directory, unmount }
  unmount()
  return undefined
}

/** Returns the reason to skip tests that mount, or false if they can run. */
export function whyNoMount(): string | false {
  const probe = mountSmall('64k')
  probe?.unmount()
  return probe === undefined && 'this process may not mount file systems'
}
