// Runs read-only SQL on the read models of this node.

import { checkPositive } from '../../api/check-arguments.ts'
import { checkPartial, type SqlApi } from '../../api/queries-api.ts'
import { GlynError } from '../../core/errors.ts'
import type { QueryHost } from '../../readers/query/query-host.ts'
import { createSqlRunner } from '../../readers/query/sql/run-sql.ts'
import { sqlLimits } from '../../readers/query/sql/sql-limits.ts'
import type { ResolveAfter } from './resolve-after.ts'

export function createSqlApi(
  host: Pick<QueryHost, 'ask' | 'catchUp' | 'readModelOf' | 'mayBeIncomplete'>,
  resolveAfter: ResolveAfter,
): SqlApi {
  const run = createSqlRunner()
  return {
    async sql(name, text, parameters = {}, options = {}) {
      const { limit: rows = sqlLimits.rowsDefault, signal, after } = options
      const timeoutMs = checkPositive('timeoutMs', options.timeoutMs ?? sqlLimits.timeoutMs)
      const partial = checkPartial(options.partial)
      if (typeof text !== 'string')
        throw new GlynError('INVALID_ARGUMENT', 'sql: the statement is not a string')
      const path = host.readModelOf(name)
      if (path === null) {
        const why = `query ${name} keeps its read model in memory, where SQL cannot reach it`
        throw new GlynError('INVALID_ARGUMENT', `${why}; give the node a data directory`)
      }
      // The wait for the position token and for a complete read model counts against the deadline.
      const until = performance.now() + timeoutMs
      await host.catchUp(name)
      if (after !== undefined || (!partial && host.mayBeIncomplete(name))) {
        const wait = after === undefined ? {} : await resolveAfter(after, { timeoutMs, signal })
        await host.ask(name, 'seen', {}, { kind: 'seen', ...wait, timeoutMs, signal, partial })
      }
      const leftMs = Math.max(1, Math.ceil(until - performance.now()))
      return await run({ name, path, text, parameters, rows, timeoutMs, leftMs, signal })
    },
  }
}
