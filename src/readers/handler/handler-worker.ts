// The entry point of a worker thread that runs handler files.

import { GlynError } from '../../core/errors.ts'
import { systemClock } from '../../platform/system-clock.ts'
import { underSpan } from '../../platform/tracing.ts'
import { toErrorText } from '../../plugin/error-text.ts'
import { type InsideThread, runPlugins } from '../../plugin/inside-thread.ts'
import { releaseMemory } from '../../plugin/release-memory.ts'
import { reportToPreload } from '../../plugin/thread-preload.ts'
import { isolateForGood } from '../process/workflow/run-context.ts'
import { workflowHandler } from '../process/workflow/serve-workflow.ts'
import { workflowOf } from '../process/workflow/workflow.ts'
import { adviceOf } from '../reactions/lane/call-errors.ts'
import { type NormalHandler, normalizeHandler } from './define-handler.ts'
import type { FromHandler, ToHandler } from './handler-messages.ts'
import type { ReadRequest } from './read-context.ts'
import { runHandler } from './run-handler.ts'
import { watchRejections } from './unhandled-rejections.ts'

runPlugins(runHandlerFile)

function toHandler(value: unknown, name?: string): NormalHandler {
  const workflow = workflowOf(value)
  if (workflow === undefined) return normalizeHandler(value, name)
  isolateForGood()
  return workflowHandler(workflow)
}

function runHandlerFile(thread: InsideThread<ToHandler, FromHandler>): void {
  const running = new Map<number, AbortController>()
  const reads = new Map<number, PromiseWithResolvers<unknown>>()
  let lastReadId = 0
  /** The results of a workflow's calls that wait for the others of this turn of the event loop. */
  const results: FromHandler[] = []

  const rejections = watchRejections((reason, event) =>
    thread.post({ type: 'unhandled', error: toErrorText(reason), event }),
  )

  rejections
    .within(() => thread.load('handler', toHandler))
    .then(
      handler => {
        /** A step has a timeout of its own, and the wait for its forgotten promises must end before that. */
        const watched = (timeoutMs = handler.timeoutMs): NormalHandler => ({
          ...handler,
          handle: (event, context) =>
            rejections.call(event.id, timeoutMs, () => handler.handle(event, context)),
        })
        thread.onMessage(function receive(message) {
          // The next call may block the thread, and must not hold these back.
          postResults()
          if (message.type === 'batch') for (const one of message.messages) receive(one)
          else if (message.type === 'with-json')
            receive({ ...message.others, [message.field]: JSON.parse(message.json) } as ToHandler)
          else if (message.type === 'abort') running.get(message.id)?.abort()
          else if (message.type === 'handle')
            void rejections.within(() =>
              underSpan(message.traceparent, () => handle(watched(message.timeoutMs), message)),
            )
          else if (message.type === 'close') close()
          else endRead(message)
        })
        const { handle: _, callbacks: __, serve: ___, ...settings } = handler
        thread.post({ type: 'loaded', facts: settings, codeHash: thread.codeHash(), code: thread.code() })
        releaseMemory()
      },
      (error: unknown) => thread.post({ type: 'load-failed', error: toErrorText(error) }),
    )

  function postResult(result: FromHandler): void {
    results.push(result)
    if (running.size <= 1) postResults()
    else if (results.length === 1) systemClock.soon(postResults)
  }

  function postResults(): void {
    if (results.length > 0) thread.post({ type: 'batch', messages: results.splice(0) })
  }

  function close(): void {
    rejections.close()
    thread.close()
  }

  /** The node answers every read, at the latest when its timeout ends. */
  function read(request: ReadRequest, call: number): Promise<unknown> {
    lastReadId += 1
    const id = lastReadId
    thread.post({ type: 'read', id, call, request })
    const answer = Promise.withResolvers<unknown>()
    reads.set(id, answer)
    return answer.promise
  }

  function endRead(message: Extract<ToHandler, { type: 'read-done' | 'read-failed' }>): void {
    const answer = reads.get(message.id)
    reads.delete(message.id)
    if (message.type === 'read-done') answer?.resolve(message.value)
    else answer?.reject(new GlynError(message.code, message.message))
  }

  async function handle(
    handler: NormalHandler,
    { id, type: _, ...call }: Extract<ToHandler, { type: 'handle' }>,
  ): Promise<void> {
    const ending = new AbortController()
    running.set(id, ending)
    try {
      const result = await runHandler(handler, call, {
        signal: ending.signal,
        clock: systemClock,
        read: request => read(request, id),
        onSent: aggregateType => thread.post({ type: 'sent', aggregateType }),
      })
      const done = { type: 'done', id, result } as const
      if (call.run === undefined) thread.post(done)
      else postResult(done)
    } catch (error) {
      if (!ending.signal.aborted) reportToPreload(error)
      thread.post({ type: 'failed', id, error: toErrorText(error), advice: adviceOf(error) })
    } finally {
      running.delete(id)
    }
  }
}
