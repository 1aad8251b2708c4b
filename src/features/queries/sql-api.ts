// Runs read-only SQL on a read model: that of this node, or a copy of a placed query.

import type { WrittenOption } from '../../api/commands/own-writes.ts'
import { checkPositive } from '../../api/input/check-arguments.ts'
import { checkPartial, type SqlApi } from '../../api/readers/queries-api.ts'
import { GlynError } from '../../core/errors.ts'
import { decodeJson, encodeJson } from '../../core/json/json.ts'
import type { QueryHost } from '../../readers/query/query-host.ts'
import { createSqlRunner } from '../../readers/query/sql/run-sql.ts'
import { type SqlAnswer, sqlLimits } from '../../readers/query/sql/sql-limits.ts'
import type { CopyCall, PlacedQueries } from '../placed-queries/index.ts'
import type { ResolveAfter } from './resolve-after.ts'
import { type ResolveWrittenNeeds, resolveWritten, withToken } from './resolve-written.ts'

interface Statement extends WrittenOption {
  readonly text: string
  readonly parameters: Readonly<Record<string, unknown>>
  readonly rows: number
  readonly after: string | undefined
  readonly partial: boolean
}

export function createSqlApi(
  {
    host,
    placed,
  }: {
    readonly host: Pick<
      QueryHost,
      'ask' | 'catchUp' | 'readModelOf' | 'mayBeIncomplete' | 'isWithheld' | 'isAheadOfFile'
    >
    readonly placed: Pick<PlacedQueries, 'method' | 'isPlaced'>
  },
  resolveAfter: ResolveAfter,
  needs: ResolveWrittenNeeds,
): SqlApi {
  const run = createSqlRunner()

  async function runHere(
    name: string,
    { after, written: session, partial, ...statement }: Statement,
    call: CopyCall,
  ): Promise<SqlAnswer> {
    const { timeoutMs, leftMs = timeoutMs, signal } = call
    const path = host.readModelOf(name)
    if (path === null) {
      const why = `query ${name} keeps its read model in memory, where SQL cannot reach it`
      throw new GlynError('INVALID_ARGUMENT', `${why}; give the node a data directory`)
    }
    // The wait for the position token and for a complete read model counts against the deadline.
    const until = performance.now() + leftMs
    await host.catchUp(name)
    const own = resolveWritten(needs, session)
    const mustWait =
      host.isWithheld(name) || host.isAheadOfFile(name) || (!partial && host.mayBeIncomplete(name))
    if (after !== undefined || own.length > 0 || mustWait) {
      const wait = after === undefined ? undefined : await resolveAfter(after, { timeoutMs: leftMs, signal })
      const written = withToken(own, after, wait?.after)
      await host.ask(name, 'seen', {}, { kind: 'seen', leftMs, ...wait, written, timeoutMs, signal, partial })
    }
    return await run({
      ...statement,
      name,
      path,
      timeoutMs,
      leftMs: Math.max(1, Math.ceil(until - performance.now())),
      signal,
    })
  }

  const runOnCopy = placed.method<Statement>('queries.sql', 'closed-in-outage', async (...request) =>
    encodeJson(await runHere(...request)),
  )

  return {
    async sql(name, text, parameters = {}, options = {}) {
      const { limit: rows = sqlLimits.rowsDefault, signal, after } = options
      const call = { timeoutMs: checkPositive('timeoutMs', options.timeoutMs ?? sqlLimits.timeoutMs), signal }
      const { written } = options as WrittenOption
      const statement = { text, parameters, rows, after, written, partial: checkPartial(options.partial) }
      if (typeof text !== 'string')
        throw new GlynError('INVALID_ARGUMENT', 'sql: the statement is not a string')
      if (!placed.isPlaced(name)) return await runHere(name, statement, call)
      return decodeJson(await runOnCopy(name, statement, call))
    },
  }
}
