// A log in PostgreSQL that release 0.6.0 has written, and a cluster of 0.11.0 that is still writing one.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { oldestLevel } from '../../src/core/level.ts'
import * as glyn from '../../src/index.ts'
import { runHere } from '../e2e/real-node.ts'
import { eventually } from '../support/eventually.ts'
import { startPostgres } from '../support/postgres-server.ts'
import { checkOut, hasRelease } from './check-out.ts'
import { visit, visitOptions } from './postgres-application.ts'

t.setTimeout(900_000)
const server = await startPostgres()
t.teardown(() => server.stop())

const formatOf = (database: string): string => server.sql('select format from glyn.store', database)
const visitsOf = async (node, id: string) =>
  (await node.loadAggregate('guest', id, { timeoutMs: 60_000 })).state.visits

function createDatabase(database: string): string {
  server.sql(`create database ${database}`)
  return server.url({ database })
}

t.test('a dump of 0.6.0 keeps its events, keys, erasures and checkpoints, and is converted once', async t => {
  const url = createDatabase('dumped')
  server.sql(readFileSync(join(import.meta.dirname, 'postgres/0.6.0.sql'), 'utf8'), 'dumped')
  t.match(await runHere(['store', 'confirm-failover', '--store', `${url}?mode=log`]), { code: 0 })
  const visits = ['pool', 'café']
  for (const format of ['2', '3']) {
    t.equal(formatOf('dumped'), format)
    const handled: string[] = []
    const node = await glyn.createNode(visitOptions(glyn, url, handled))
    t.teardown(() => node.close())
    t.match(await visit(node, 'ann', 'pool'), { type: 'accepted', replayed: true })
    t.same([await visitsOf(node, 'ann'), await visitsOf(node, 'bob')], [visits, []])
    await t.rejects(visit(node, 'bob', 'gym'), { code: 'SUBJECT_FORGOTTEN' })
    t.same([formatOf('dumped'), (await node.status()).cluster.level], ['3', oldestLevel])
    await visit(node, 'ann', format)
    const id = `guest/ann/${visits.push(format)}`
    await eventually(() => handled.includes(id), 'the handler gets the new event')
    t.same([...new Set(handled)], [id], 'and no earlier one')
    await node.close()
  }
})

const skip = !hasRelease('0.11.0') && 'this clone lacks its commit'
t.test(
  'a new node leaves a running cluster of 0.11.0 alone, and raises it once it has stopped',
  { skip },
  async t => {
    const checkout = checkOut('0.11.0', { onlyRuns: true })
    t.teardown(checkout.close)
    const released = await import(join(checkout.folder, 'src/index.ts'))
    const url = createDatabase('older')
    const handled: string[] = []
    const failures: unknown[] = []
    const folder = t.testdir()
    async function start(library, name: string) {
      const own = { name, dataDirectory: join(folder, name), onFatal: error => failures.push(error) }
      const node = await library.createNode({ ...visitOptions(library, url, handled), ...own })
      t.teardown(() => node.close())
      return node
    }
    const a = await start(released, 'a')
    await (await start(released, 'b')).close()
    await visit(a, 'ann', 'pool')
    for (const name of ['new', 'b']) {
      await t.rejects(start(glyn, name), {
        code: 'STORE_FORMAT',
        message: /member a is running.* to 0\.13\.0 first/,
      })
      t.match(await visit(a, 'ann', name), { type: 'accepted' })
    }
    const b = await start(released, 'b')
    t.equal((await b.status()).cluster.level, 11)

    await Promise.all([a.close(), b.close()])
    const upgraded = await start(glyn, 'a')
    t.equal((await upgraded.status()).cluster.level, oldestLevel)
    t.same(await visitsOf(upgraded, 'ann'), ['pool', 'new', 'b'])
    await t.rejects(start(released, 'b'), { code: 'STORE_FORMAT' })
    t.same(failures, [])
  },
)
