// A process that stores one run of chunks, and kills itself inside the transaction of the next run.
import { readFileSync } from 'node:fs'
import { deserialize } from 'node:v8'
import { openSqliteWriter } from '../../../../src/store/sqlite/writer/sqlite-writer.ts'

const chunks = deserialize(readFileSync(0))
const writer = openSqliteWriter(process.argv[2])
function* untilKilled() {
  yield* chunks.slice(4, 10)
  process.kill(process.pid, 'SIGKILL')
}
writer.takeEntries(1, chunks[0], chunks.slice(1, 3))
writer.takeEntries(1, chunks[3], untilKilled())
