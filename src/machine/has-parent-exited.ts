// Detects the exit of the parent process. POSIX gives an orphan a new parent, but on Windows `process.ppid` never changes.

/** `parent` is the process id that the parent had when this process started. */
export function hasParentExited(parent: number): boolean {
  if (process.ppid !== parent) return true
  if (process.platform !== 'win32') return false
  try {
    // Signal 0 only checks that the process exists.
    process.kill(parent, 0)
    return false
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ESRCH'
  }
}
