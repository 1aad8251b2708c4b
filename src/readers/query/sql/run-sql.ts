// Runs SQL against a read model in a child process, so that a slow statement cannot block the node or the query.
import { spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { entryPointUrl } from '../../../core/entry-points.ts'
import { GlynError } from '../../../core/errors.ts'
import { startTimer } from '../../../time/waiting.ts'
import {
  type SqlAnswer,
  type SqlParameter,
  type SqlReply,
  type SqlRequest,
  sqlLimits,
  tooMuchMemory,
  whatIsAllowed,
} from './sql-limits.ts'

export interface SqlCall {
  /** The query's name, for messages. */
  readonly name: string
  /** The path of the query's database. */
  readonly path: string
  readonly text: string
  readonly parameters: Readonly<Record<string, unknown>>
  readonly rows: number
  readonly timeoutMs: number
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
    const request = check(call, limits)
    if (inFlight >= limits.atOnceMax) {
      throw new GlynError('OVERLOADED', `${inFlight} SQL statements are under way, the most at once`)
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

function check(call: SqlCall, limits: typeof sqlLimits): SqlRequest {
  const { name, path, text, rows } = call
  if (text.length > limits.statementCharactersMax) {
    throw new GlynError(
      'INVALID_ARGUMENT',
      `sql: the statement has ${text.length} characters; allowed: ${limits.statementCharactersMax}`,
    )
  }
  if (!Number.isSafeInteger(rows) || rows < 1 || rows > limits.rowsMax) {
    throw new GlynError('INVALID_ARGUMENT', `sql: limit is ${rows}; allowed: 1 to ${limits.rowsMax}`)
  }
  const refused = whyRefused(text)
  if (refused !== null) throw refusal(refused, text)
  if (!existsSync(path)) throw new GlynError('QUERY_FAILED', `query ${name} has no read model yet`)
  const parameters = Object.entries(call.parameters).map(([key, value]): [string, SqlParameter] => {
    if (value === null || ['string', 'number', 'boolean'].includes(typeof value)) {
      return [key, value as SqlParameter]
    }
    const text = `sql: parameter ${key} is ${JSON.stringify(value)}; allowed: a text, a number, true, false, null`
    throw new GlynError('INVALID_ARGUMENT', text)
  })
  return { path, text, parameters: Object.fromEntries(parameters), rows, limits }
}

/** Checks only the kind of statement. SQLite itself enforces that nothing is written. */
function whyRefused(text: string): string | null {
  const bare = text.replace(/^(?:\s+|--[^\n]*(?:\n|$)|\/\*[\s\S]*?\*\/|;)*/, '')
  const keyword = /^[a-z]+/i.exec(bare)?.[0]?.toLowerCase()
  if (keyword === undefined) return `there is no statement; ${whatIsAllowed}`
  return ['select', 'with', 'values', 'explain'].includes(keyword)
    ? null
    : `${keyword} is not for read models: their query alone writes them; ${whatIsAllowed}`
}

const script = fileURLToPath(entryPointUrl('readers/query/sql/sql-child'))

function runChild(request: SqlRequest, { timeoutMs, signal, text }: SqlCall): Promise<SqlReply> {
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
    const cancelDeadline = startTimer(timeoutMs, () => {
      const late = `the statement did not end within ${timeoutMs} ms, and was ended: ${abbreviate(text)}`
      abort(new GlynError('TIMEOUT', late))
    })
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
      else if (stderr.includes(overMemory)) resolve({ type: 'refused', message: overMemory })
      else reject(failure(stderr.trim() || `it ended with ${code ?? killedBy}`))
    })
    child.stdin.end(JSON.stringify(request))
  })
}

const stderrCharactersMax = 10_000
const statementShownMax = 200

const refusal = (why: string, text: string): GlynError =>
  new GlynError('INVALID_ARGUMENT', `sql: ${why}${text.trim() === '' ? '' : `; in: ${abbreviate(text)}`}`)

const failure = (why: string): GlynError => new GlynError('QUERY_FAILED', `sql: its process failed: ${why}`)

const abbreviate = (text: string): string => {
  const line = text.trim().replaceAll(/\s+/g, ' ')
  return line.length > statementShownMax ? `${line.slice(0, statementShownMax)}…` : line
}
