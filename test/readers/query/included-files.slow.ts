// The CommonJS modules and `.sql` files of a query count as its code.
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import Sqlite from 'better-sqlite3'
import t, { type Test } from 'tap'
import { systemClock } from '../../../src/platform/system-clock.ts'
import { loadQueries } from '../../../src/readers/query/load-queries.ts'
import { watchQueries } from '../../../src/readers/query/watch-queries.ts'
import { eventually } from '../../support/eventually.ts'
import { createMemorySource } from './memory-source.ts'
import { directoryOf, type Running, until, withHost } from './with-host.ts'

t.setTimeout(120_000)

const query = (fields = ''): string => `
import { readFileSync } from 'node:fs'
import priceOf from './_rule.cjs'
export default {
  name: 'prices', ${fields}
  init: db => db.exec(readFileSync(new URL('./schema.sql', import.meta.url), 'utf8')),
  handle: (id, events, { db }) => void db.prepare('insert into prices (price) values (?)').run(priceOf(id)),
  answer: { all: db => db.prepare("select price || ' ' || unit from prices").pluck().all().join(), open(db) {} },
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
    .exec('drop table glyn_included; drop table glyn_code; update prices set price = 0')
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
  Object.assign(stored.fingerprint, { includedHash: undefined, codeHash: undefined })
  stored.included = undefined
  writeFileSync(file, JSON.stringify(stored))
  await restart({ '_price.cjs': price('broken()') })
  t.equal(await ask(), '1 EUR')
})

t.test("rebuildOn: 'version' keeps the rows", async t => {
  const { deploy, ask, append } = await setUp(t, `rebuildOn: 'version',`)
  await deploy({ '_price.cjs': price(2) })
  t.equal(await ask({ after: append('new') }), '1 EUR,2 EUR')
})

t.test('a module with a computed path rebuilds, and the stored version answers meanwhile', async t => {
  const { deploy, restart, ask } = await setUp(t)
  t.equal(await deploy({ '_rule.cjs': `module.exports = require('./_' + 'price.cjs')` }), '1 EUR')
  t.equal(await deploy({ '_price.cjs': price(2) }), '2 EUR')
  await restart({ '_price.cjs': price('broken()') })
  t.equal(await ask(), '2 EUR')
})

t.test('a stored version resolves a `#` import of its helper', async t => {
  const { deploy, restart, ask } = await setUp(t)
  const files = (text: string) => ({
    'package.json': JSON.stringify({ type: 'module', imports: { '#price': './_price.js' } }),
    'prices.js': query().replace('_rule.cjs', '_rule.js'),
    '_rule.js': `import { price } from '#price'\nexport default id => price(id)`,
    '_price.js': `export const price = id => ${text}`,
  })
  t.equal(await deploy(files('3')), '3 EUR')
  await restart(files('broken()'))
  t.equal(await ask(), '3 EUR')
})

t.test("the query's own output rebuilds nothing", async t => {
  const { directory, deploy, ask, append, running } = await setUp(t)
  const writing = query()
    .replace('{ readFileSync }', '{ readFileSync, appendFileSync as log }')
    .replace('priceOf(id)', "(log(new URL('./audit.sql', import.meta.url), id), priceOf(id))")
  await deploy({ 'prices.js': writing, 'audit.sql': '' })
  await ask({ after: append('new') })
  await deploy({})
  await running().host.close()
  t.equal(readFileSync(join(directory, 'queries-source/audit.sql'), 'utf8'), 'oldnew')
})
