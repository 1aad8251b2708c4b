// A process that removes the events of accounts, and gives back their room, until it is killed. It prints `removed <partition> <id>` after each account,
// and `done` at the end. Arguments: the database, and JSON with the accounts and their last sequences.
import { writeSync } from 'node:fs'
import { openSqliteWriter } from '../../src/store/sqlite/writer/sqlite-writer.ts'

const [path = '', text = ''] = process.argv.slice(2)
const accounts = JSON.parse(text) as { partition: number; id: string; throughSequence: number }[]
const writer = openSqliteWriter(path, { packing: { newestEvents: 300, charactersMin: 1500 } })
for (const { partition, id, throughSequence } of accounts) {
  writer.removeEvents(partition, [{ aggregate: { type: 'bank_account', id }, throughSequence }])
  writeSync(1, `removed ${partition} ${id}\n`)
  for (let step = 0; step < 3; step += 1) writer.packStep()
}
while (writer.packStep());
writeSync(1, 'done\n')
