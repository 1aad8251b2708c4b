// Fails a test on virtual time that starts a real timer, because such a test would depend on the speed of the machine.
import { syncBuiltinESMExports } from 'node:module'
import timers from 'node:timers'
import timerPromises from 'node:timers/promises'

type Start = (...parameters: unknown[]) => unknown

const starters: readonly (readonly [owner: object, name: string])[] = [
  [globalThis, 'setTimeout'],
  [globalThis, 'setInterval'],
  [timers, 'setTimeout'],
  [timers, 'setInterval'],
  [timerPromises, 'setTimeout'],
  [timerPromises, 'setInterval'],
  [AbortSignal, 'timeout'],
]

/** Excludes tap's deadline timers, and timers that libp2p or `fetch` still start after an earlier test has ended. */
function isFromProject({ stack = '' }: Error): boolean {
  const callers = stack.split('\n').slice(2)
  if (/@tapjs|node:internal\/deps\/undici/.test(callers[0] ?? '')) return false
  const files = callers.filter(line => /\.[cm]?[jt]s:\d/.test(line))
  return files.length === 0 || files.some(line => !line.includes('node_modules'))
}

/** Calls `fail` for each real timer that starts before `restore`, except between `allow` and the function that it returns. */
export function forbidRealTimers(fail: (error: Error) => void) {
  let allowances = 0
  const undo = starters.map(([owner, name]) => {
    const start: Start = Reflect.get(owner, name)
    const guarded: Start = (...parameters) => {
      if (allowances === 0) {
        const error = new Error(
          `a real ${name} was started on virtual time. Use world.clock or world.outside.`,
        )
        if (isFromProject(error)) fail(error)
      }
      return start.apply(owner, parameters)
    }
    Reflect.set(owner, name, guarded)
    return () => Reflect.set(owner, name, start)
  })
  syncBuiltinESMExports()
  return {
    allow(): () => void {
      allowances += 1
      return () => {
        allowances -= 1
      }
    },
    restore(): void {
      for (const restore of undo) restore()
      syncBuiltinESMExports()
    },
  }
}
