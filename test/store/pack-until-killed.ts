// A process that moves a history into blocks until it is killed. It prints `packed` after each transaction, and `done` at the end.
import { writeSync } from 'node:fs'
import { openSqliteWriter } from '../../src/store/sqlite/writer/sqlite-writer.ts'

/** After this many, it waits for the kill, so that a late kill still leaves work for the next rounds. */
const transactionsMax = 40

const [path = ''] = process.argv.slice(2)
const writer = openSqliteWriter(path, { packing: { newestEvents: 0, charactersMin: 1000 } })
for (let count = 1; writer.packStep(); count += 1) {
  writeSync(1, 'packed\n')
  if (count === transactionsMax) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 60_000)
}
writeSync(1, 'done\n')
