// `node test/released/record-shared.ts <release>` records a shared store that the code of that release (up to 0.12.0) has
// written, as a SQLite file and as a PostgreSQL dump. It needs `pg_dump` on the PATH. For 0.1.0, first run
// `npm install --no-save chokidar@5.0.0 prom-client@15.1.3`.
import { execFileSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import Database from 'better-sqlite3'
import { eventually } from '../support/eventually.ts'
import { startPostgres } from '../support/postgres-server.ts'
import { checkOut } from './check-out.ts'
import { projectOrders, seenBy } from './readers-application.ts'
import { orderOptions, orders, place, type RecordedStore } from './shared-application.ts'

const release = process.argv[2] ?? '0.12.0'
const target = join(import.meta.dirname, 'shared', release)
const checkout = checkOut(release, { sharesPackages: true })
const scratch = mkdtempSync(join(tmpdir(), 'glyn-shared-'))
const server = await startPostgres()

// The timers must be overdue on every machine that runs the tests.
const realNow = Date.now
const aheadMs = realNow() - Date.parse('2024-01-01T00:00Z')
Date.now = () => realNow() - aheadMs

async function record(name: string, openStore: (glyn) => object): Promise<void> {
  const glyn = await import(join(checkout.folder, 'src/index.ts'))
  const mailed = new Map<string, string>()
  const options = orderOptions(glyn, (order, key) => {
    mailed.set(order, key)
    if (order === 'unmailed') throw new Error('the mail server is down')
  })
  const dataDirectory = join(scratch, name)
  const node = await glyn.createNode({
    ...options,
    store: openStore(glyn),
    dataDirectory,
    name: 'one',
    partitions: 2,
  })
  const until = (id: string, type: string) =>
    eventually(async () => (await seenBy(node, id)).includes(type), `${id} has ${type}`)
  for (const id of orders) {
    await place(node, id)
    await until(id, 'Confirm')
    await eventually(() => mailed.has(id), `${id} is mailed`)
  }
  const projection = node.project ? await projectOrders(node, { checkpoint: null, eventIds: [] }) : null
  await node.execute('order', 'paid', { type: 'Pay', data: {} })
  await until('paid', 'Ship')
  const events = Object.fromEntries(
    await Promise.all(orders.map(async id => [id, await node.loadEvents('order', id)])),
  )
  await node.close()
  const expected: RecordedStore = { events, unfinishedCall: mailed.get('unmailed') ?? '', projection }
  writeFileSync(join(target, `${name}.json`), `${JSON.stringify(expected)}\n`)
}

try {
  rmSync(target, { recursive: true, force: true })
  mkdirSync(target, { recursive: true })
  const path = join(scratch, 'store.db')
  await record('sqlite', glyn => glyn.sharedSqliteStore({ path }))
  cpSync(path, join(target, 'store.db'))
  mkdirSync(join(target, 'node'))
  const own = new Database(join(scratch, 'sqlite/glyn.db'))
  own.exec('pragma journal_mode = delete; pragma page_size = 512; vacuum; pragma journal_mode = wal').close()
  for (const name of ['glyn.db', 'identity.key'])
    cpSync(join(scratch, 'sqlite', name), join(target, 'node', name))

  const { connectionString } = server
  await record('postgres', glyn => glyn.postgresStore({ connectionString }))
  const dump = execFileSync('pg_dump', ['--no-owner', connectionString], { encoding: 'utf8' })
  // Older releases of psql do not know \restrict.
  writeFileSync(join(target, 'store.sql'), dump.replace(/^(--.*|\\(un)?restrict .*|)\n/gm, ''))
} finally {
  await server.stop()
  checkout.close()
  rmSync(scratch, { recursive: true, force: true })
}
