// The limit of the part `large-states`: Fastify and better-sqlite3 around the same aggregates, with the node's URLs. It keeps
// states in memory without protecting them, and syncs each group of commands before it answers them.
import Sqlite from 'better-sqlite3'
import fastify from 'fastify'
import { list, type Message, map } from './state-aggregates.ts'

interface Code {
  readonly emptyState: unknown
  handle(state: unknown, command: Message): readonly Message[]
  apply(state: unknown, event: Message): unknown
}

interface Params {
  readonly type: 'list' | 'map'
  readonly id: string
}

const codes: Record<Params['type'], Code> = { list, map }
const [port, path] = process.argv.slice(2)
const db = new Sqlite(path)
db.exec(`pragma journal_mode = wal; pragma synchronous = full;
  create table events (aggregate text, sequence integer, type text, data text, time integer, unique (aggregate, sequence))`)
const insert = db.prepare('insert into events values (?, ?, ?, ?, ?)')
const actors = new Map<string, { state: unknown; sequence: number }>()

let rows: unknown[][] = []
let committed: Promise<void> | undefined
const insertAll = db.transaction((group: readonly unknown[][]) => {
  for (const row of group) insert.run(row)
})

async function commitSoon(): Promise<void> {
  await new Promise(resolve => setImmediate(resolve))
  const group = rows
  rows = []
  committed = undefined
  insertAll(group)
}

const app = fastify()
app.post<{ Params: Params; Body: { command: string; data: Message['data'] } }>(
  '/v1/aggregates/:type/:id/commands',
  async ({ params: { type, id }, body }) => {
    const code = codes[type]
    const name = `${type}/${id}`
    const actor = actors.get(name) ?? { state: code.emptyState, sequence: 0 }
    actors.set(name, actor)
    const events = code.handle(actor.state, { type: body.command, data: body.data })
    for (const event of events) {
      actor.state = code.apply(actor.state, event)
      actor.sequence += 1
      rows.push([name, actor.sequence, event.type, JSON.stringify(event.data), Date.now()])
    }
    const { sequence } = actor
    committed ??= commitSoon()
    await committed
    return { type: 'accepted', events, sequence }
  },
)
app.get<{ Params: Params }>('/v1/aggregates/:type/:id', async ({ params }) =>
  actors.get(`${params.type}/${params.id}`),
)
app.get('/cpu-seconds', async () => {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1e6
})
await app.listen({ host: '127.0.0.1', port: Number(port) })
