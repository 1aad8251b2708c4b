// Runs one SELECT on a temporary copy of the history. The copy and the statement are in a child process, because SQLite
// cannot be interrupted from JavaScript, and both a timeout and Ctrl-C must end a slow statement.
import { spawn } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { entryPointUrl } from '../../core/entry-points.ts'
import { GlynError } from '../../core/errors.ts'
import { type EventSource, type RowOptions, readRows } from '../../features/export/index.ts'
import { type SqlAnswer, sqlLimits, tooMuchMemory } from '../../readers/query/sql/sql-limits.ts'
import {
  checkStatement,
  failure,
  refusal,
  type StatementInput,
  stderrCharactersMax,
  timedOut,
} from '../../readers/query/sql/sql-statement.ts'
import { helperEnvironment } from '../../threads/inherited-options.ts'
import { startTimer } from '../../time/waiting.ts'
import { type FromChild, type ToChild, whyReadOnly } from './messages.ts'

/** How long the child may take to start, or to store one batch. */
const stepTimeoutMs = 60_000

export interface HistorySqlOptions extends RowOptions, StatementInput {
  /** Limits the statement, but not the copying of the history. */
  readonly timeoutMs: number
}

/**
 * Throws INVALID_ARGUMENT for a statement that is not one valid SELECT, TIMEOUT, EVENT_STORE_ERROR if the temporary file
 * cannot be written, the signal's reason, and the errors of the source.
 */
export async function selectFromHistory(source: EventSource, options: HistorySqlOptions): Promise<SqlAnswer> {
  const { text, timeoutMs, signal } = options
  const statement = checkStatement(options, sqlLimits, keyword => `${keyword} is not allowed: ${whyReadOnly}`)
  signal.throwIfAborted()
  const child = startChild(text, signal)
  const step = (message: ToChild): Promise<FromChild> =>
    child.ask(message, stepTimeoutMs, () => failure(`it did not respond within ${stepTimeoutMs} ms`))
  try {
    let stored = step({ type: 'check', statement })
    await readRows(source, options, {
      // The child stores one batch while the next one is read.
      async put(rows) {
        await stored
        stored = step({ type: 'insert', rows })
      },
    })
    await stored
    const reply = await child.ask({ type: 'run', statement }, timeoutMs, () => timedOut(timeoutMs, text))
    if (reply.type !== 'answer') throw failure('it returned no result')
    return reply.answer
  } finally {
    await child.kill()
  }
}

interface Child {
  /** Only one message may be unanswered at a time. After the first failure, every call rejects with it. */
  ask(message: ToChild, timeoutMs: number, onTimeout: () => GlynError): Promise<FromChild>
  kill(): Promise<void>
}

function startChild(text: string, signal: AbortSignal): Child {
  const env = helperEnvironment()
  const script = fileURLToPath(entryPointUrl('offline/history-sql/history-sql-child'))
  const child = spawn(process.execPath, [script], { stdio: ['ignore', 'ignore', 'pipe', 'ipc'], env })
  const closed = Promise.withResolvers<void>()
  let pending: PromiseWithResolvers<FromChild> | undefined
  let failed: { readonly reason: unknown } | undefined
  let stderr = ''

  function fail(reason: unknown): void {
    failed ??= { reason }
    pending?.reject(failed.reason)
  }
  const onAbort = (): void => fail(signal.reason)
  signal.addEventListener('abort', onAbort, { once: true })
  child.stderr?.setEncoding('utf8').on('data', chunk => {
    if (stderr.length < stderrCharactersMax) stderr += chunk
  })
  child.on('message', (reply: FromChild) => {
    if (reply.type === 'refused') fail(refusal(reply.message, text))
    else if (reply.type === 'no-space') fail(new GlynError('EVENT_STORE_ERROR', reply.message))
    else pending?.resolve(reply)
  })
  child.on('error', error => {
    fail(failure(error.message))
    closed.resolve()
  })
  child.on('close', (code, killedBy) => {
    const overMemory = tooMuchMemory(sqlLimits)
    // biome-ignore lint/plugin: The killed child can report only there, and runs no code of the application.
    if (stderr.includes(overMemory)) fail(refusal(overMemory, text))
    else fail(failure(stderr.trim() || `it ended with ${code ?? killedBy}`))
    closed.resolve()
  })

  return {
    ask(message, timeoutMs, onTimeout) {
      pending = Promise.withResolvers()
      const cancelTimer = startTimer(timeoutMs, () => fail(onTimeout()))
      // This also marks a rejection as handled, because the caller awaits the reply only after it has read more events.
      pending.promise.then(cancelTimer, cancelTimer)
      // A send fails only if the child has exited, and the `close` event reports why.
      if (failed === undefined) child.send(message, () => {})
      else pending.reject(failed.reason)
      return pending.promise
    },
    async kill() {
      signal.removeEventListener('abort', onAbort)
      child.kill('SIGKILL')
      await closed.promise
    },
  }
}
