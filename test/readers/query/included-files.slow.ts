// The CommonJS modules and `.sql` files of a query count as its code.
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import Sqlite from 'better-sqlite3'
import t, { type Test } from 'tap'
import { systemClock } from '../../../src/platform/system-clock.ts'
import { findIncluded } from '../../../src/readers/query/included-files.ts'
import { loadQueries } from '../../../src/readers/query/load-queries.ts'
import { watchQueries } from '../../../src/readers/query/watch-queries.ts'
import { eventually } from '../../support/eventually.ts'
import { createMemorySource } from './memory-source.ts'
import { directoryOf, type Running, until, withHost } from './with-host.ts'

const query = (fields = ''): string => `
import { readFileSync } from 'node:fs'
import priceOf from './_rule.cjs'
export default {
  name: 'prices', ${fields}
  init: db => db.exec(readFileSync(new URL('./schema.sql', import.meta.url), 'utf8')),
  handle: (id, events, { db }) => void db.prepare('insert into prices (price) values (?)').run(priceOf(id)),
  answer: { all: db => db.prepare("select price || ' ' || unit from prices").pluck().all().join() },
}`
const schema = (unit: string): string =>
  `create table if not exists prices (price integer, unit default '${unit}')`
const price = (value: number | string): string => `module.exports = id => ${value}`

async function setUp(t: Test, fields = '') {
  const directory = directoryOf(t)
  const source = createMemorySource()
  const append = (id: string) => new Map([[1, source.append(1, { id, events: [['Paid', {}]] })]])
  let running: Running | undefined
  const ask = (options = {}) => running.host.ask('prices', 'all', {}, { timeoutMs: 60_000, ...options })
  async function restart(files: Record<string, string>): Promise<void> {
    await running?.host.close()
    running = await withHost(t, { directory, source, files, limits: { firstLookMs: 50 } })
  }
  async function deploy(files: Record<string, string>): Promise<unknown> {
    await restart(files)
    await until(() => running.host.undeployed().length === 0, { see: running.host.status })
    return await ask()
  }
  append('old')
  await deploy({
    'prices.js': query(fields),
    '_rule.cjs': `module.exports = require('./_price.cjs')`,
    '_price.cjs': price(1),
    'schema.sql': schema('EUR'),
  })
  return { directory, append, ask, restart, deploy, running: () => running }
}

t.test('a change rebuilds, after a restart and while the node runs, but an upgrade does not', async t => {
  const { directory, deploy, ask, running } = await setUp(t)
  await running().host.close()
  new Sqlite(join(directory, 'data/queries/prices.db'))
    .exec('drop table if exists glyn_included; update prices set price = 0')
    .close()
  t.equal(await deploy({}), '0 EUR')
  t.equal(await deploy({ '_price.cjs': price(2) }), '2 EUR')

  const folder = join(directory, 'queries-source')
  const listed = await loadQueries(folder)
  const watch = watchQueries({ ...running(), directory: folder, folder: listed, clock: systemClock })
  t.teardown(() => watch.close())
  writeFileSync(join(folder, 'schema.sql'), schema('USD'))
  await eventually(async () => (await ask()) === '2 USD', 'the new schema answers')
})

t.test('a rollback removes the rows that the stored version wrote with the new files', async t => {
  const { restart, deploy, ask, append } = await setUp(t)
  await restart({ '_price.cjs': price(`id === 'old' ? broken() : 2`) })
  t.equal(await ask({ after: append('new') }), '1 EUR,2 EUR')
  t.equal(await deploy({ '_price.cjs': price(1) }), '1 EUR,1 EUR')
})

t.test('the version that 0.8.0 has stored answers during the rebuild', async t => {
  const { directory, restart, ask, running } = await setUp(t)
  await running().host.close()
  const file = join(directory, 'data/queries/code/prices.js.json')
  const stored = JSON.parse(readFileSync(file, 'utf8'))
  stored.fingerprint.includedHash = undefined
  writeFileSync(file, JSON.stringify(stored))
  await restart({ '_price.cjs': price('broken()') })
  t.equal(await ask(), '1 EUR')
})

t.test("rebuildOn: 'version' keeps the rows", async t => {
  const { deploy, ask, append } = await setUp(t, `rebuildOn: 'version',`)
  await deploy({ '_price.cjs': price(2) })
  t.equal(await ask({ after: append('new') }), '1 EUR,2 EUR')
})

t.test('data, output, packages and comments do not count', async t => {
  const folder = t.testdir({
    'a.sql': '',
    'a.json': '',
    'b.js': '',
    'save.js': 'writeFileSync(path, text)',
    node_modules: { 'c.js': '', 'c.sql': '' },
  })
  for (const [code, count] of [
    [`readFileSync(join(import.meta.dirname, 'a.sql'))`, 1],
    [`require('./b')`, 1],
    [`readFileSync(new URL('./a.json', import.meta.url))`, 0],
    [`appendFileSync(new URL('./a.sql', import.meta.url), line)`, 0],
    [`require('c'); require('fs'); require('./missing'); read('missing.sql')`, 0],
    [`require('./save')('a.sql')`, 1],
    [`await open('a.sql', 'a')`, 0],
    [`require('./a.json'); read('node_modules/c.sql')`, 0],
    [`// See 'a.sql'.`, 0],
  ])
    t.equal(findIncluded([{ file: join(folder, 'query.js'), source: Buffer.from(code) }]).length, count, code)
})
