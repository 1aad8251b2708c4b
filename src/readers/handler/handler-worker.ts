// The entry point of the worker thread that runs one handler file.

import type { Clock } from '../../core/clock.ts'
import { toErrorText } from '../../plugin/error-text.ts'
import { insideThread } from '../../plugin/inside-thread.ts'
import { releaseMemory } from '../../plugin/release-memory.ts'
import { startTimer } from '../../time/waiting.ts'
import { findDefinitionFields } from '../definition-fields.ts'
import { type NormalHandler, normalizeHandler } from './define-handler.ts'
import type { FromHandler, ToHandler } from './handler-messages.ts'
import { runHandler } from './run-handler.ts'

const thread = insideThread<ToHandler, FromHandler>()
const running = new Map<number, AbortController>()

const clock: Clock = {
  now: () => performance.now(),
  wallTime: () => Date.now(),
  after: startTimer,
  soon(action) {
    const immediate = setImmediate(action)
    return () => clearImmediate(immediate)
  },
}

const toHandler = (value: unknown, name?: string) => ({
  ...normalizeHandler(value, name),
  unknownFields: findDefinitionFields('handler', value),
})

thread.load('handler', toHandler).then(
  handler => {
    thread.onMessage(message => {
      if (message.type === 'abort') running.get(message.id)?.abort()
      else void handle(handler, message)
    })
    const { handle: _, ...settings } = handler
    thread.post({ type: 'loaded', facts: settings, codeHash: thread.codeHash() })
    releaseMemory()
  },
  (error: unknown) => thread.post({ type: 'load-failed', error: toErrorText(error) }),
)

async function handle(
  handler: NormalHandler,
  { id, event, idempotencyKey, attempt }: Extract<ToHandler, { type: 'handle' }>,
): Promise<void> {
  const ending = new AbortController()
  running.set(id, ending)
  try {
    await runHandler(
      handler,
      { event, idempotencyKey, attempt },
      {
        signal: ending.signal,
        clock,
        onSent: aggregateType => thread.post({ type: 'sent', aggregateType }),
      },
    )
    thread.post({ type: 'done', id })
  } catch (error) {
    thread.post({ type: 'failed', id, error: toErrorText(error) })
  } finally {
    running.delete(id)
  }
}
