// Opens one watch for the caller of a request. Every route that serves live answers gets them here.
import type { FastifyRequest } from 'fastify'
import { ofVisitor } from '../api/users-api.ts'
import type { JsonUpdate, WatchOptions } from '../api/watch-api.ts'
import { interruptible } from '../time/interruptible.ts'
import { callerOf, historyFor } from './callers.ts'
import type { ServerContext } from './server-context.ts'
import { type AskedQuestion, grantQuestion } from './users/user-questions.ts'
import { limitTimeout } from './users/user-requests.ts'
import { guardStream } from './users/user-streams.ts'

export interface OpenWatchOptions extends WatchOptions {
  readonly failover?: boolean
}

/**
 * Like `node.watchJson`, but authorises the watch, at the start and before each update. A user's watch also counts
 * against the user's limit, and fails while idle if the JWT expires or the rules change. The iterator throws all errors.
 */
export function openWatch(
  request: FastifyRequest,
  context: Pick<ServerContext, 'node'>,
  asked: AskedQuestion,
  options: OpenWatchOptions,
): AsyncIterable<JsonUpdate> {
  const caller = callerOf(request)
  const { session } = caller

  async function* follow(ended: AbortSignal): AsyncGenerator<JsonUpdate> {
    const { parameters, check } = await grantQuestion(caller, asked)
    ended.throwIfAborted()
    const lost = new AbortController()
    let limited = { ...options, signal: ended, [ofVisitor]: session?.type === 'visitor' }
    if (session !== undefined) {
      ended.addEventListener('abort', () => lost.abort())
      guardStream(session, { signal: ended, check, onLost: error => lost.abort(error) })
      limited = { ...limited, signal: lost.signal, timeoutMs: limitTimeout(session, options.timeoutMs) }
    }
    for await (const update of context.node().watchJson(asked.name, asked.question, parameters, limited)) {
      await check()
      // Users get no updates of only the token, which would reveal the cluster's write volume.
      if (update.isChanged || session === undefined)
        yield update.history === undefined
          ? update
          : { ...update, history: historyFor(caller, update.history) }
    }
    lost.signal.throwIfAborted()
  }

  return interruptible(follow, { signal: options.signal })
}
