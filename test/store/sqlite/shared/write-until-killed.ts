// Raises a counter in a shared SQLite file, adds a row for each of its values, and prints those that were acknowledged.
import { sharedSqliteStore } from '../../../../src/store/sqlite/shared/shared-sqlite-store.ts'
import { printLine } from '../../print-line.ts'

const store = sharedSqliteStore({ path: process.argv[2] })
for (;;) {
  const [{ value: expected }] = await store.read({ from: 'count', to: 'count!', limit: 1 })
  const value = `${Number(expected) + 1}`
  if (
    await store.write([
      { key: 'count', expected, value },
      { key: `row/${value}`, value },
    ])
  )
    printLine(value)
}
