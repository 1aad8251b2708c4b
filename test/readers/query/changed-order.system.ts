// What a restart, and a change of `order` in a query's file, do to its rows and to its late entries.
import t from 'tap'
import { createMemorySource } from './memory-source.ts'
import { directoryOf, until, withHost } from './with-host.ts'

const query = (line: string) => `export default {
  name: 'seen',${line}
  init: db => db.exec('create table if not exists seen (id)'),
  handle: (id, _events, { db }) => void db.prepare('insert into seen values (?)').run(id),
  answer: { all: db => db.prepare('select id from seen').pluck().all() },
}`

t.test(
  "late entries outlast a restart; adding order: 'partition' keeps the rows, and removing it rebuilds",
  async t => {
    const directory = directoryOf(t)
    const source = createMemorySource()
    let running: Awaited<ReturnType<typeof withHost>>
    function append(partition: number, id: string, stamp: number): void {
      source.append(partition, { id, events: [['Done', {}]] })
      source.all().at(-1).stamp = stamp
    }
    async function restart(line = '') {
      await running?.host.close()
      running = await withHost(t, { directory, source, files: { 'seen.js': query(line) } })
      await until(() => running.host.undeployed().length === 0, { see: running.host.status })
      const rows = await running.host.ask('seen', 'all', {}, { timeoutMs: 60_000, after: source.heads() })
      return { rows, late: running.status('seen').lateEntries ?? 0 }
    }

    append(1, 'order', 20)
    await restart()
    append(2, 'customer', 10)
    await until(() => running.status('seen').lag === 0)
    t.strictSame(await restart(), { rows: ['order', 'customer'], late: 1 })
    t.strictSame(await restart("\n  order: 'partition',"), { rows: ['order', 'customer'], late: 0 })
    t.strictSame(await restart(), { rows: ['customer', 'order'], late: 0 })
  },
)
