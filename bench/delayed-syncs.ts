// Delays every sync of a process and of its children. A preloaded library would miss Go programs, which bypass libc.
import { spawnSync } from 'node:child_process'

export const syncDelayMs = 2
const syncs = 'fsync,fdatasync'

/** The start of a command line. With `--seccomp-bpf`, other system calls keep their speed. */
export const delayedSyncs: readonly string[] = [
  ...['strace', '--daemonize', '--follow-forks', '--seccomp-bpf', '--output=/dev/null', '--quiet=all'],
  ...[`--trace=${syncs}`, `--inject=${syncs}:delay_exit=${syncDelayMs}ms`],
]

export const straceIsMissing = (): string | null =>
  spawnSync('strace', ['--version']).status === 0 ? null : 'strace was not found on the PATH'
