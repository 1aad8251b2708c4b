// Runs SQL against a read model in a child process, so that a slow statement cannot block the node or the query.
import { spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { entryPointUrl } from '../../../core/entry-points.ts'
import { GlynError } from '../../../core/errors.ts'
import { startTimer } from '../../../time/waiting.ts'
import { type SqlAnswer, type SqlReply, type SqlRequest, sqlLimits, tooMuchMemory } from './sql-limits.ts'
import {
  checkStatement,
  failure,
  refusal,
  type StatementInput,
  stderrCharactersMax,
  timedOut,
} from './sql-statement.ts'

export interface SqlCall extends StatementInput {
  /** The query's name, for messages. */
  readonly name: string
  /** The path of the query's database. */
  readonly path: string
  /** The caller's timeout, for messages. */
  readonly timeoutMs: number
  /** The part of the timeout that is left for the statement. */
  readonly leftMs: number
  readonly signal?: AbortSignal | undefined
}

/**
 * Runs a statement, and kills it on timeout or abort. Throws INVALID_ARGUMENT if it is not a single SELECT or SQLite
 * rejects it, QUERY_FAILED if there is no read model yet, TIMEOUT, OVERLOADED, or the signal's reason.
 */
export type RunSql = (call: SqlCall) => Promise<SqlAnswer>

export function createSqlRunner(limits: typeof sqlLimits = sqlLimits): RunSql {
  let inFlight = 0
  return async call => {
    const { name, path } = call
    const request = { ...checkStatement(call, limits, refuseKeyword), path }
    if (!existsSync(path)) throw new GlynError('QUERY_FAILED', `query ${name} has no read model yet`)
    if (inFlight >= limits.atOnceMax) {
      throw new GlynError('OVERLOADED', `${inFlight} SQL statements are running, which is the limit`)
    }
    inFlight += 1
    try {
      const reply = await runChild(request, call)
      if (reply.type === 'answer') return reply.answer
      throw refusal(reply.message, call.text)
    } finally {
      inFlight -= 1
    }
  }
}

const refuseKeyword = (keyword: string): string =>
  `${keyword} is not allowed, because only its query may write to a read model`

const script = fileURLToPath(entryPointUrl('readers/query/sql/sql-child'))

function runChild(request: SqlRequest, { timeoutMs, leftMs, signal, text }: SqlCall): Promise<SqlReply> {
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted()
    // The child must not inherit the preloads and options of this process.
    const { NODE_OPTIONS: _, ...env } = process.env
    const child = spawn(process.execPath, [script], { stdio: 'pipe', env })
    let output = ''
    let stderr = ''
    child.stdout.setEncoding('utf8').on('data', chunk => (output += chunk))
    child.stderr.setEncoding('utf8').on('data', chunk => {
      if (stderr.length < stderrCharactersMax) stderr += chunk
    })
    const abort = (why: unknown): void => {
      child.kill('SIGKILL')
      reject(why)
    }
    const cancelDeadline = startTimer(leftMs, () => abort(timedOut(timeoutMs, text)))
    const onAbort = (): void => abort(signal?.reason)
    signal?.addEventListener('abort', onAbort, { once: true })
    child.on('error', error => abort(failure(error.message)))
    // The child may exit before it has read its input.
    child.stdin.on('error', error => (stderr ||= error.message))
    child.on('close', (code, killedBy) => {
      cancelDeadline()
      signal?.removeEventListener('abort', onAbort)
      const overMemory = tooMuchMemory(request.limits)
      if (code === 0) resolve(JSON.parse(output) as SqlReply)
      // biome-ignore lint/plugin: The killed child can report only there, and runs no code of the application.
      else if (stderr.includes(overMemory)) resolve({ type: 'refused', message: overMemory })
      else reject(failure(stderr.trim() || `it exited with ${code ?? killedBy}`))
    })
    child.stdin.end(JSON.stringify(request))
  })
}
