// A process that writes a number of batches one by one, whatever becomes of them, and prints what became of each.
import { openSqliteStore } from '../../src/store/sqlite/sqlite-store.ts'
import { batchOf, filler } from './entries.ts'
import { printLine } from './print-line.ts'

const [path = '', writes = '0', bytes = '0'] = process.argv.slice(2)
const store = await openSqliteStore({ path })
for (let number = 1; number <= Number(writes); number += 1) {
  const settings = { number: String(number), filler: filler(number, Number(bytes)) }
  await store.write(batchOf({ settings })).then(
    () => printLine('ok'),
    (error: Error & { code?: string }) => printLine(`failed ${error.code} ${error.message}`),
  )
}
await store.close()
