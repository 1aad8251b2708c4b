// The limit of the part `slow-questions`: Fastify and better-sqlite3, with the report on a second thread and connection.
import { once } from 'node:events'
import { parentPort, Worker } from 'node:worker_threads'
import Sqlite from 'better-sqlite3'
import Fastify from 'fastify'
import { ordersQuery } from './orders-query.ts'

const [path, orders, port] = process.argv.slice(2)
const { init, answer } = ordersQuery(Number(orders))
const db = new Sqlite(path)
const prepare = db.prepare.bind(db)
const statements = new Map<string, Sqlite.Statement>()
db.prepare = ((source: string) =>
  statements.get(source) ?? statements.set(source, prepare(source)).get(source)) as typeof db.prepare

if (parentPort === null) {
  db.pragma('journal_mode = wal')
  init(db)
  const reporter = new Worker(import.meta.filename, { argv: [path, orders] })
  const app = Fastify()
  app.get<{ Querystring: { id: string } }>('/v1/queries/orders/get', async ({ query }) =>
    answer.get(db, query),
  )
  // The part asks for one report at a time.
  app.get('/v1/queries/orders/report', async () => {
    reporter.postMessage(null)
    return (await once(reporter, 'message'))[0]
  })
  await app.listen({ host: '127.0.0.1', port: Number(port) })
} else parentPort.on('message', () => parentPort?.postMessage(answer.report(db)))
