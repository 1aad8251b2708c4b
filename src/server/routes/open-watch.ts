// Runs one watch for the caller of a request. Every route that serves live answers gets them here.
import type { FastifyRequest } from 'fastify'
import { ofVisitor } from '../../api/access/users-api.ts'
import {
  type JsonUpdate,
  type LatestAnswer,
  readDirectly,
  type WatchOptions,
} from '../../api/streams/watch-api.ts'
import { invariant } from '../../core/assert.ts'
import { untilAborted } from '../../time/interruptible.ts'
import { callerOf, historyFor } from '../access/callers.ts'
import { type Pending, whenReady } from '../access/pending.ts'
import type { ServerContext } from '../server-context.ts'
import { type AskedQuestion, grantQuestion } from '../users/user-questions.ts'
import { limitTimeout } from '../users/user-requests.ts'
import { guardStream } from '../users/user-streams.ts'

export interface OpenWatchOptions extends WatchOptions {
  readonly failover: boolean
  readonly written: string | undefined
  readonly signal: AbortSignal
}

export interface UpdateWriter {
  /** Returns a promise while the socket is full. Newer answers then replace each other, so a watch queues one at most. */
  room(): Pending<void>
  write(update: JsonUpdate): void
}

/**
 * Writes the updates of `node.watchJson`, and authorises the watch at the start and before each update. A user's watch also
 * counts against the user's limit, and fails while idle if the JWT expires or the rules change. It ends only by rejecting,
 * with its error or with the reason of the signal.
 */
export async function openWatch(
  request: FastifyRequest,
  context: Pick<ServerContext, 'node'>,
  asked: AskedQuestion,
  options: OpenWatchOptions,
  writer: UpdateWriter,
): Promise<never> {
  const caller = callerOf(request)
  const { session } = caller
  const granting = Promise.resolve(grantQuestion(caller, asked))
  const { parameters, check } = await untilAborted(granting, options.signal)
  options.signal.throwIfAborted()
  const ended = new AbortController()
  const { signal } = ended
  const end = (): void => ended.abort(options.signal.reason)
  options.signal.addEventListener('abort', end)
  // With thousands of signals, reading `aborted` takes a tenth of an update.
  let hasEnded = false
  signal.addEventListener('abort', () => (hasEnded = true))

  function read(mailbox: LatestAnswer): Promise<void> {
    const history = historyFor(caller, mailbox.history)
    return forward(mailbox, writer, ({ json, token, isChanged, isReset }) =>
      whenReady(check(), () => {
        // Users get no updates of only the token, which would reveal the cluster's write volume.
        if (!hasEnded && (isChanged || session === undefined))
          writer.write({ json, token, isChanged, history, isReset })
      }),
    )
  }

  try {
    if (session !== undefined) guardStream(session, { signal, check, onLost: error => ended.abort(error) })
    const limited = {
      ...options,
      ...(session && { timeoutMs: limitTimeout(session, options.timeoutMs) }),
      signal,
      [ofVisitor]: session?.type === 'visitor',
      [readDirectly]: read,
    }
    await context
      .node()
      .watchJson(asked.name, asked.question, parameters, limited)
      [Symbol.asyncIterator]()
      .next()
    invariant(signal.aborted, 'a watch that is read directly ends only with its signal or an error')
    throw signal.reason
  } finally {
    options.signal.removeEventListener('abort', end)
    end()
  }
}

/** Sends each update in the turn that delivers it. A promise or an iterator for each would cost more than the write. */
function forward(
  mailbox: LatestAnswer,
  { room }: UpdateWriter,
  send: (update: JsonUpdate) => Pending<void>,
): Promise<void> {
  return new Promise((resolve, reject) => {
    let isWaiting = false
    function sendNewest(): Pending<void> {
      const update = mailbox.take()
      return update && send(update)
    }
    function advance(): void {
      if (mailbox.isClosed) resolve()
      try {
        while (!isWaiting && mailbox.hasUnread) {
          isWaiting = true
          const sending = whenReady(room(), sendNewest)
          if (sending instanceof Promise) sending.then(resume, reject)
          else isWaiting = false
        }
      } catch (error) {
        reject(error)
      }
    }
    function resume(): void {
      isWaiting = false
      advance()
    }
    mailbox.wake = advance
    advance()
  })
}
