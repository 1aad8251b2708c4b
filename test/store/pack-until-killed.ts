// A process that moves a history into blocks until it is killed. It prints `packed` after each transaction, and `done` at the end.
import { writeSync } from 'node:fs'
import { openSqliteWriter } from '../../src/store/sqlite/sqlite-writer.ts'

const [path = ''] = process.argv.slice(2)
const writer = openSqliteWriter(path, { packing: { newestEvents: 0, charactersMin: 1000 } })
while (writer.packStep()) writeSync(1, 'packed\n')
writeSync(1, 'done\n')
