// A warehouse on three nodes, with its code in a config folder, for `query --at` and `events --subject`.
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { Test } from 'tap'
import { createServedWorld } from '../../support/served-world.ts'

export const stockWith = (fields: string): string => `export default {
  name: 'stock',
  filter: { aggregateTypes: ['product', 'bin'] },
  needsEnded: false,
  init: db => db.exec('create table if not exists names (id primary key, name); create table if not exists moves (bin, product, count)'),
  handle(id, events, { db }) {
    for (const { type, data } of events) {
      if (type === 'Named' || type === 'Titled') db.prepare('replace into names values (?, ?)').run(id, data.name)
      if (type === 'Added') db.prepare('insert into moves values (?, ?, ?)').run(id, data.product, data.count)
      if (type === 'glyn.Forgotten') db.prepare('delete from names where id = ?').run(id)
    }
  },
  answer: {
    levels: db => db.prepare("select bin, coalesce(name, '?') as name, sum(count) as count from moves left join names on id = product group by bin order by bin").all(),
    echo: (_db, parameters) => parameters,
    broken: db => db.prepare('select * from nowhere').all(),
    strict: {
      parameters: { '~standard': { version: 1, vendor: 'test', validate: () => ({ issues: [{ message: 'never' }] }) } },
      answer: () => null,
    },
  },
  ${fields}
}`

const files = {
  'aggregates/product.js': `export default {
    type: 'product',
    emptyState: {},
    handle: (_state, { data }) => ({ type: data.person === undefined ? 'Titled' : 'Named', data }),
    apply: state => state,
    subject: ({ data }) => data.person,
    personal: { Named: { name: () => '?', person: 'keep' } },
  }`,
  'aggregates/bin.js': `export default {
    type: 'bin',
    grouped: 'warehouse',
    emptyState: { count: 0 },
    handle(_state, { data: { product, count, from } }, { group }) {
      if (from !== undefined) group.execute('bin', from, { type: 'Add', data: { product, count: -count } })
      return { type: 'Added', data: { product, count } }
    },
    apply: ({ count }, { data }) => ({ count: count + data.count }),
  }`,
  'queries/stock.js': stockWith(''),
}

/** Returns a function that replaces a file of the config, and returns its URL. */
export function writeConfig(cwd: string) {
  function save(file: string, text: string): string {
    const path = join(cwd, 'config', file)
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, text)
    return pathToFileURL(path).href
  }
  save('package.json', '{ "type": "module" }')
  for (const [file, text] of Object.entries(files)) save(file, text)
  return save
}

export async function startWarehouse(t: Test, options = {}, tuning = {}) {
  const world = await createServedWorld(t)
  const save = writeConfig(world.cwd)
  const [product, bin, stock] = await Promise.all(
    Object.entries(files).map(async ([file, text]) => (await import(save(file, text))).default),
  )
  const all = { partitions: 2, aggregates: [product, bin], queries: [stock], ...options }
  const nodes = []
  for (const name of ['a', 'b', 'c']) nodes.push(await world.start(name, all, tuning))
  const [node] = nodes
  while ((await node.status()).partitions.some(({ voters }) => voters.length < 3)) await world.advance(1000)
  return {
    ...world,
    save,
    nodes,
    node,
    name: (id: string, data: object) => node.execute('product', id, { type: 'Name', data }),
    add: (id: string, data: object) => node.execute('bin', id, { type: 'Add', data }),
  }
}
