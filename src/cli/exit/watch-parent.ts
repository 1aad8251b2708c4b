// Stops a command whose parent has exited. npm and npx forward a signal only to their shell, so an orphaned node would keep running
// unnoticed and hold its data directory. The same applies to the nodes of a killed `demo`.
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { hasParentExited } from '../../machine/has-parent-exited.ts'

/** How often a process checks that its parent is still alive. */
const parentCheckMs = 500

/** The variable that holds the parent's pid if this process must stop when the parent exits for any reason. */
export const parentVariable = 'GLYN_PARENT'

/** Read at startup, because the parent may be gone by the time that a command begins to watch it. */
const shellOfNpm = findShellOfNpm()

/** Calls `onGone` when the parent exits, unless this process may be meant to outlive it. Returns a function that stops watching. */
export function watchParent(onGone: () => void): () => void {
  const named = process.env[parentVariable]
  const parent = named === undefined ? shellOfNpm : Number(named)
  if (parent === null) return () => {}
  const timer = setInterval(() => {
    if (!hasParentExited(parent)) return
    clearInterval(timer)
    onGone()
  }, parentCheckMs)
  timer.unref()
  return () => clearInterval(timer)
}

function findShellOfNpm(): number | null {
  const { env, ppid } = process
  if (env['npm_command'] === 'exec') return ppid
  const script = env['npm_lifecycle_script']
  if (script === undefined || mayRunInBackground(script)) return null
  // All descendants inherit the variable, including a node that another program has detached on purpose.
  if (process.platform === 'win32') return runsCommand(script, process.argv[2]) ? ppid : null
  return commandLineOf(ppid).includes(` -c ${script}`) ? ppid : null
}

/** Whether a single `&` follows the first mention of this program. `&&` and `2>&1` do not count. */
export function mayRunInBackground(script: string): boolean {
  return /(?<![&<>|])&(?!&)/.test(script.slice(Math.max(0, script.indexOf('glyn-node'))))
}

/** Whether the script itself runs this command of the CLI. On Windows, the command line of the parent is not available. */
export function runsCommand(script: string, command: string | undefined): boolean {
  return script.split(/&&|\|\|/).some(part => /^\s*glyn-node\s+(\S+)/.exec(part)?.[1] === (command ?? ''))
}

/** Returns an empty string if it is unknown. */
function commandLineOf(pid: number): string {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8').replaceAll('\0', ' ')
  } catch {
    // Only Linux has that file.
    return (
      spawnSync('ps', ['-ww', '-o', 'args=', '-p', `${pid}`], { encoding: 'utf8', timeout: 1000 }).stdout ??
      ''
    )
  }
}
