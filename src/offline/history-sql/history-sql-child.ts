// A child process that copies events into a private temporary database, and runs one SELECT on it. Killing the process
// cancels the statement and deletes the database.
import Sqlite from 'better-sqlite3'
import { hasCode } from '../../core/errors.ts'
import { explainSqlError, limitMemory, prepareSelect, runSelect } from '../../readers/query/sql/sql-select.ts'
import { createEventsTable } from '../../store/sqlite/tables/events-table.ts'
import { openScratchDatabase } from '../history/scratch-database.ts'
import { createSpaceGuard } from '../history/scratch-space.ts'
import { checkTimeComparisons, timeCollation } from './check-time-comparisons.ts'
import { type FromChild, type ToChild, whyReadOnly } from './messages.ts'

const spaceAdvice =
  'Set SQLITE_TMPDIR to a directory with more space, or select fewer events with --type or --since.'

const db = openScratchDatabase()
const table = createEventsTable(db, timeCollation)
const guardSpace = createSpaceGuard(undefined, spaceAdvice)

function handle(message: ToChild): FromChild {
  switch (message.type) {
    case 'check':
      prepareSelect(db, message.statement, whyReadOnly)
      checkTimeComparisons(db, message.statement)
      return { type: 'ready' }
    case 'insert':
      guardSpace()
      table.insert(message.rows)
      return { type: 'ready' }
    case 'run':
      table.commit()
      limitMemory(message.statement.limits)
      return { type: 'answer', answer: runSelect(db, message.statement, whyReadOnly) }
  }
}

function reply(message: ToChild): FromChild {
  try {
    return handle(message)
  } catch (error) {
    if (hasCode(error, 'EVENT_STORE_ERROR')) return { type: 'no-space', message: error.message }
    if (error instanceof Sqlite.SqliteError && /^SQLITE_(FULL|IOERR|CANTOPEN)/.test(error.code))
      return {
        type: 'no-space',
        message: `The temporary file cannot be written: ${error.message}. ${spaceAdvice}`,
      }
    return { type: 'refused', message: explainSqlError(error) }
  }
}

// Ctrl-C reaches the whole process group. The parent reports it, and then kills this process.
process.on('SIGINT', () => {})
process.on('message', (message: ToChild) => process.send?.(reply(message)))
