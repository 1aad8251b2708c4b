// Measures `query --at`: its time against `check` with the same code, and its memory for a history ten times as long.
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fillHistory, nodeName } from './fill-history.ts'
import { measureCommand } from './measure-command.ts'
import { createConfig, startChildNode } from './nodes.ts'
import { atMost, formatCount, inMegabytes, inSeconds, plain, row } from './report/figures.ts'
import { runPart } from './run-part.ts'

const query = `export default {
  name: 'deposits',
  filter: { aggregateTypes: ['bank_account'] },
  init: db => db.exec('create table if not exists deposits (account text primary key, count integer, amount real)'),
  handle(account, events, { db }) {
    const add = db.prepare('insert into deposits values (?, 1, ?) on conflict do update set count = count + 1, amount = amount + excluded.amount')
    for (const { data } of events) add.run(account, data.amount)
  },
  answer: { count: db => db.prepare('select sum(count) from deposits').pluck().get() },
}`

await runPart(async ({ folder, historyFolder, pastEvents }, cleanUp) => {
  // Only the commands get the query, so that no node builds it meanwhile.
  const config = createConfig(join(folder, 'caller'))
  mkdirSync(join(config, 'queries'))
  writeFileSync(join(config, 'queries/deposits.mjs'), query)

  async function measure(events: number) {
    const location = join(historyFolder ?? folder, `past-${events}`)
    const { rows } = await fillHistory(location, { events, rowsOnly: true, print: () => {} })
    const node = await startChildNode(rows, nodeName, cleanUp)
    const source = ['--config', config, '--data-dir', join(rows, nodeName), '--json']
    // Every event lies before this time, which is the most work.
    const asked = await measureCommand(
      'query',
      'deposits',
      'count',
      '--at',
      new Date().toISOString(),
      ...source,
    )
    if (Number(asked.stdout) !== events) throw new Error(`expected ${events} deposits: ${asked.stdout}`)
    const checked = events === pastEvents ? await measureCommand('check', ...source) : null
    await node.signal('SIGTERM')
    return { ...asked, checkSeconds: checked?.seconds ?? Number.NaN }
  }

  const tenth = await measure(pastEvents / 10)
  const { seconds, checkSeconds, bytes } = await measure(pastEvents)
  return [
    row('past', `${formatCount(pastEvents)} events from a running node`, {
      check: inSeconds(checkSeconds),
      'query --at': inSeconds(seconds),
      'ratio of the times': atMost(1.2, plain(seconds / checkSeconds)),
      memory: inMegabytes(bytes),
      'memory ÷ that for a tenth of the events': atMost(1.5, plain(bytes / tenth.bytes)),
    }),
  ]
})
