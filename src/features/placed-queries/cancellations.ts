// Passes the abort of a forwarded request on to the node that runs it. Otherwise an abandoned SQL statement or question would
// occupy that node until its deadline. A cancellation that is lost only has that effect.
import type { MemberCalls } from '../../cluster/member-calls.ts'
import { GlynError, messageOf } from '../../core/errors.ts'
import type { Log } from '../../core/log.ts'

const cancelTimeoutMs = 2000

export interface Cancellations {
  /** On the caller: returns the id for a request to this node, which is cancelled there when the signal aborts. */
  register(peerId: string, signal: AbortSignal): number
  /** On the copy's node: runs the request with a signal that aborts when its caller cancels it. */
  serve<Result>(from: string, id: number, handle: (signal: AbortSignal) => Promise<Result>): Promise<Result>
}

export function createCancellations({
  members,
  log,
}: {
  readonly members: MemberCalls
  readonly log: Log
}): Cancellations {
  const running = new Map<string, AbortController>()
  let lastId = 0
  const cancel = members.method<number, void>('queries.cancel', 'open-in-outage', (id, from) =>
    running.get(`${from} ${id}`)?.abort(new GlynError('TIMEOUT', 'the caller has abandoned the request')),
  )

  return {
    register(peerId, signal) {
      lastId += 1
      const id = lastId
      const onAbort = (): void =>
        void cancel
          .on(peerId, id, { timeoutMs: cancelTimeoutMs })
          .catch((error: unknown) =>
            log.debug({ peer: peerId, error: messageOf(error) }, 'queries: a request was not cancelled'),
          )
      signal.addEventListener('abort', onAbort, { once: true })
      return id
    },
    async serve(from, id, handle) {
      const key = `${from} ${id}`
      const controller = new AbortController()
      running.set(key, controller)
      try {
        return await handle(controller.signal)
      } finally {
        // A caller that has restarted may have reused the id.
        if (running.get(key) === controller) running.delete(key)
      }
    },
  }
}
