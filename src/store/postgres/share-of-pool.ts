// Limits one kind of work to a part of a pool, so that the other connections stay free for more urgent work.
import { hasCode } from '../../core/errors.ts'
import { type Connections, checkWaiting } from './connections.ts'

interface Waiter extends PromiseWithResolvers<void> {
  readonly sinceMs: number
}

/**
 * Runs at most `size` actions at once, and the others in order. A queue that moves never times out. When an action fails
 * with UNAVAILABLE, those that have waited for `waitMsMax` fail with its error, which names the cause.
 */
export function shareOfPool(
  connections: Connections,
  { size, waitMsMax }: { readonly size: number; readonly waitMsMax: number },
): Connections {
  const waiting: Waiter[] = []
  let free = Math.max(1, size)

  function waitForTurn(): Promise<void> {
    checkWaiting(waiting.length, connections.location)
    const waiter = { ...Promise.withResolvers<void>(), sinceMs: performance.now() }
    waiting.push(waiter)
    return waiter.promise
  }

  const isOverdue = (waiter: Waiter | undefined): boolean =>
    waiter !== undefined && performance.now() - waiter.sinceMs >= waitMsMax

  return {
    ...connections,
    async run(action, options) {
      if (free > 0) free -= 1
      else await waitForTurn()
      try {
        return await connections.run(action, options)
      } catch (error) {
        while (hasCode(error, 'UNAVAILABLE') && isOverdue(waiting[0])) waiting.shift()?.reject(error)
        throw error
      } finally {
        const next = waiting.shift()
        if (next === undefined) free += 1
        else next.resolve()
      }
    },
  }
}
