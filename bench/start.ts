// Measures a restart beside its limit, from the start of the process to the first verified answer. The systems take turns. The
// node's application also has a second query, a process manager, an activity and a route, because each of them adds to a start.
import { createSystems, type System } from './notes/systems.ts'
import { inMs, plain, type Row, row } from './report/figures.ts'
import { runPart } from './run-part.ts'

const fullOrders = 50_000
const inFlight = 256

const define = (kind: string, fields: string): string =>
  `import { define${kind}, end, send } from 'glyn-node'\nexport default define${kind}({ ${fields} })`
const on = (type: string): string => `filter: { aggregateTypes: ['job'], eventTypes: ['${type}'] }`
const done = `send('job', event.aggregate.id, { type: 'Done', data: {} })`

const moreFiles = {
  'aggregates/job.ts': define(
    'Aggregate',
    `type: 'job', emptyState: {}, handle: (_, { type, data }) => ({ type, data }), apply: state => state`,
  ),
  'queries/jobs.ts': define(
    'Query',
    `name: 'jobs', ${on('Done')}, init: db => void db.exec('create table if not exists done (id text)'),
    handle: (id, _, { db }) => void db.prepare('insert into done values (?)').run(id),
    answer: { count: db => db.prepare('select count(*) from done').pluck().get() }`,
  ),
  'processes/steps.ts': define(
    'Process',
    `name: 'steps', ${on('Step')}, correlate: event => event.aggregate.id, emptyState: {}, rejected: () => [], react: (_, event) => [${done}, end()]`,
  ),
  'handlers/call.ts': define('Activity', `name: 'call', ${on('Call')}, handle: async event => ${done}`),
  'routes/ping.ts': define(
    'Route',
    `method: 'GET', path: '/ping', access: 'anyone', handle: async () => new Response('pong')`,
  ),
}

async function seed(system: System, orders: number): Promise<void> {
  const running = await system.start()
  let next = 0
  async function send(): Promise<void> {
    while (next < orders) await running.note(`o-${next++}`)
  }
  await Promise.all(Array.from({ length: inFlight }, send))
  await running.api.call('/v1/queries/orders/notes?id=o-0&after=now&timeoutMs=120000')
  await running.stop()
}

async function restart(system: System, id: string): Promise<{ readonly ms: number; readonly cpuMs: number }> {
  const startedMs = performance.now()
  const running = await system.start()
  const answer = JSON.stringify(await running.api.call(`/v1/queries/orders/notes?id=${id}`))
  const result = { ms: performance.now() - startedMs, cpuMs: running.usage().cpuMs }
  if (answer !== '{"notes":1}') throw new Error(`${system.label}: the first answer is ${answer}`)
  await running.stop()
  return result
}

await runPart(async (settings, cleanUp) => {
  const orders = fullOrders * settings.costsShare
  const systems = createSystems(settings, cleanUp, moreFiles)
  const [limit, own, other] = systems
  for (const system of systems) {
    await seed(system, orders)
    // This completes the cache of compiled code.
    await restart(system, 'o-0')
  }
  const rows: Row[] = []
  // The report takes the median of the rows that the turns repeat.
  for (let turn = 0; turn < 4 * settings.samples - 3; turn += 1) {
    const times = new Map<System, number>()
    for (const system of turn % 2 === 0 ? systems : systems.toReversed()) {
      const { ms, cpuMs } = await restart(system, `o-${orders - 1 - turn}`)
      times.set(system, ms)
      rows.push(row('start', system.label, { time: inMs(ms), 'CPU time': inMs(cpuMs) }))
    }
    const ratioTo = (base: System) => plain((times.get(own) ?? Number.NaN) / (times.get(base) ?? Number.NaN))
    const label = 'from the start to the first answer ÷'
    rows.push(row('ratios', `${label} the limit`, { value: { ...ratioTo(limit), goal: { max: 4 } } }))
    if (other)
      rows.push(
        row('ratios', `${label} the other checkout`, { value: { ...ratioTo(other), required: { max: 1 } } }),
      )
  }
  return rows
})
