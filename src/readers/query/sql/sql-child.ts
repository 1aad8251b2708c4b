// A child process that runs one SELECT on one read model and exits. Killing the process is the only way to cancel the
// statement.
import { text as readAll } from 'node:stream/consumers'
import Sqlite from 'better-sqlite3'
import type { SqlReply, SqlRequest } from './sql-limits.ts'
import { explainSqlError, limitMemory, runSelect } from './sql-select.ts'

function reply(request: SqlRequest): SqlReply {
  const { path, limits } = request
  const db = new Sqlite(path, { readonly: true, fileMustExist: true, timeout: limits.busyMs })
  try {
    return { type: 'answer', answer: runSelect(db, request, 'only its query may write to a read model') }
  } catch (error) {
    return { type: 'refused', message: explainSqlError(error) }
  } finally {
    db.close()
  }
}

const request = JSON.parse(await readAll(process.stdin)) as SqlRequest
limitMemory(request.limits)
process.stdout.write(JSON.stringify(reply(request)))
