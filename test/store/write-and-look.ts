// A process with a data directory that acknowledges writes, while it also opens the database with another SQLite, as code of others may.
import { writeSync } from 'node:fs'
import { join } from 'node:path'
import { DatabaseSync } from 'node:sqlite'
import { silentLog } from '../../src/core/log.ts'
import { openDataDirectory } from '../../src/platform/data-directory.ts'
import { batchOf, filler } from './entries.ts'
import { printLine } from './print-line.ts'

const [directory = '', mode = 'read'] = process.argv.slice(2)
const { store } = await openDataDirectory(directory, silentLog, { onTaken: fail })
for (let number = 1; ; number += 1) {
  const written = store.write(
    batchOf({ settings: { number: String(number), filler: filler(number, 20_000) } }),
  )
  if (number % 3 === 0) {
    const other = new DatabaseSync(join(directory, 'glyn.db'), { readOnly: mode === 'read' })
    other.prepare('select count(*) from settings').get()
    other.close()
  }
  await written.catch(fail)
  printLine(`ok ${number}`)
}

function fail(error: Error): void {
  writeSync(2, `${error.message}\n`)
  process.exit(1)
}
