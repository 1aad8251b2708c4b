// The limit of the parts `visitors`, `own-rows` and `start`: Fastify and better-sqlite3 with a node's URLs. It syncs each group of commands,
// and then writes a changed answer to all its watchers in one loop. It checks no permissions, and does not bound unsent bytes.
import { readFileSync } from 'node:fs'
import type { ServerResponse } from 'node:http'
import Sqlite from 'better-sqlite3'
import Fastify, { type FastifyInstance, type FastifyReply } from 'fastify'
import { order, orders } from './app.ts'
import { customerOf, ownOrders } from './own-orders.ts'

const [path, cert, key] = process.argv.slice(2)
const db = new Sqlite(path)
const prepare = db.prepare.bind(db)
const statements = new Map<string, Sqlite.Statement>()
db.prepare = ((source: string) =>
  statements.get(source) ?? statements.set(source, prepare(source)).get(source)) as typeof db.prepare
db.exec(`pragma journal_mode = wal; pragma synchronous = full;
  create table if not exists events (id text, type text, data text)`)
/** The part `own-rows` has another query, whose watches are keyed by the customer. */
const own = process.env['CUSTOMERS'] === undefined ? undefined : ownOrders(Number(process.env['CUSTOMERS']))
const projection = own ?? orders
projection.init(db)

const watchers = new Map<string, Set<ServerResponse>>()
const answerOf = (watched: string): unknown =>
  own ? own.answer.mine(db, { customer: watched }) : orders.answer.notes(db, { id: watched })
const messageOf = (watched: string): Buffer => Buffer.from(`data: ${JSON.stringify(answerOf(watched))}\n\n`)
let pending: { readonly id: string; readonly data: unknown; done(outcome: unknown): void }[] = []

function commit(): void {
  const group = pending
  pending = []
  db.transaction(() => {
    for (const { id, data } of group) {
      const event = order.handle(undefined, { type: 'Note', data })
      db.prepare('insert into events values (?, ?, ?)').run(id, event.type, JSON.stringify(event.data))
      projection.handle(id, [event], { db })
    }
  })()
  for (const { done } of group) done({ type: 'accepted' })
  for (const watched of new Set(group.map(one => (own ? `${customerOf(db, one.id)}` : one.id)))) {
    if (!watchers.has(watched)) continue
    const message = messageOf(watched)
    for (const response of watchers.get(watched) ?? []) response.write(message)
  }
}

function watch({ parameters }: { readonly parameters: string }, reply: FastifyReply): void {
  const { id, customer } = JSON.parse(parameters) as { readonly id: string; readonly customer?: string }
  const watched = customer ?? id
  const { raw } = reply.hijack()
  const responses = watchers.get(watched) ?? new Set()
  watchers.set(watched, responses.add(raw))
  raw.on('close', () => responses.delete(raw))
  raw.writeHead(200, { 'content-type': 'text/event-stream' }).write(messageOf(watched))
}

function listen(app: FastifyInstance): Promise<string> {
  type Watch = { parameters: string }
  app.get<{ Querystring: Watch }>('/v1/watch/:name/:question', ({ query }, reply) => watch(query, reply))
  app.post<{ Body: { watches: [Watch] } }>('/v1/watches', ({ body }, reply) => watch(body.watches[0], reply))
  app.get<{ Querystring: { id: string } }>('/v1/queries/orders/notes', async ({ query }) =>
    orders.answer.notes(db, query),
  )
  app.get<{ Querystring: { customer: string } }>('/v1/queries/:name/mine', async ({ query }) =>
    answerOf(query.customer),
  )
  app.post<{ Params: { id: string }; Body: { data: unknown } }>(
    '/v1/aggregates/order/:id/commands',
    ({ params, body }) =>
      new Promise(done => {
        if (pending.push({ id: params.id, data: body.data, done }) === 1) setImmediate(commit)
      }),
  )
  return app.listen({ host: '127.0.0.1', port: 0, backlog: 4096 })
}

const http = await listen(Fastify())
const https = cert && key && { cert: readFileSync(cert), key: readFileSync(key) }
const web = https ? await listen(Fastify({ http2: true, https }) as unknown as FastifyInstance) : http
process.stdout.write(`${JSON.stringify({ http, web })}\n`)
// Compiled code is cached only when a process exits normally.
process.once('SIGTERM', () => process.exit(0))
