// Measures a restart beside its limit, from the start of the process to the first verified answer. The systems take turns. The
// node's application also has a second query, a process manager, an activity and a route, because each of them adds to a start.
// It then measures the CPU time of a restart with 10 queries and 5 handlers, and of idle nodes with both applications.
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { idleCpuMs } from './notes/idle-cpu.ts'
import { caughtUp, manyFiles, verifyManyFiles, verifyNote } from './notes/many-files.ts'
import { createSystems, type Running, type System } from './notes/systems.ts'
import { inMegabytes, inMs, plain, type Row, row } from './report/figures.ts'
import { runPart } from './run-part.ts'
import type { BenchSettings } from './settings.ts'

const fullOrders = 50_000
const inFlight = 256
/** A thread collects the garbage of its start a second after it has caught up. */
const collectedMs = 1500
/** The main thread does so after 20 s. */
const settledMs = 25_000
/** A multiple of the intervals of most polls. */
const idleSampleMs = 10_000
const many = '10 queries and 5 handlers'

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
  await verifyNote(running, 'orders', id)
  const result = { ms: performance.now() - startedMs, cpuMs: running.usage().cpuMs }
  await running.stop()
  return result
}

/** Compares this checkout with the other, if there is one. */
function ratioRows(label: string, [own, other]: readonly number[], required: number, goal: number): Row[] {
  if (own === undefined || other === undefined) return []
  const value = { ...plain(own / other), required: { max: required }, goal: { max: goal } }
  return [row('ratios', `${label} ÷ the other checkout`, { value })]
}

async function restartManyFiles(nodes: readonly System[], turns: number): Promise<Row[]> {
  for (const node of nodes) {
    const running = await node.start()
    await running.note('o-0')
    await verifyManyFiles(running, 'o-0')
    await running.stop()
  }
  const rows: Row[] = []
  for (let turn = 0; turn < turns; turn += 1) {
    const cpuTimes: number[] = []
    for (const node of turn % 2 === 0 ? nodes : nodes.toReversed()) {
      const startedMs = performance.now()
      const running = await node.start()
      await verifyManyFiles(running, 'o-0')
      const time = inMs(performance.now() - startedMs)
      await sleep(collectedMs)
      const { cpuMs } = running.usage()
      await running.stop()
      cpuTimes[nodes.indexOf(node)] = cpuMs
      rows.push(row('start', `${node.label}, ${many}`, { time, 'CPU time': inMs(cpuMs) }))
    }
    rows.push(...ratioRows(`CPU time of a restart with ${many}`, cpuTimes, 0.7, 0.4))
  }
  return rows
}

/** `verify` checks that the nodes still work afterwards. */
async function idle(
  application: string,
  nodes: readonly System[],
  { samples, costsShare }: BenchSettings,
  verify: (running: Running, id: string) => Promise<void>,
): Promise<Row[]> {
  const started = await Promise.all(nodes.map(async ({ label, start }) => ({ label, ...(await start()) })))
  for (const running of started) await verify(running, 'o-0')
  await sleep(settledMs * costsShare)
  const rows: Row[] = []
  for (let sample = 0; sample < samples; sample += 1) {
    const measuring = started.map(async ({ label, pid, usage }) => {
      const cpuMs = await idleCpuMs(pid, idleSampleMs * costsShare)
      const figures = {
        'CPU time per idle second': inMs(cpuMs),
        'idle memory': inMegabytes(usage().memoryBytes),
      }
      rows.push(row('start', `${label}${application}`, figures))
      return cpuMs
    })
    rows.push(...ratioRows(`CPU time of an idle node${application}`, await Promise.all(measuring), 0.6, 0.3))
  }
  for (const running of started) {
    await running.note('after-idling')
    await verify(running, 'after-idling')
    await running.stop()
  }
  return rows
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
  const [, ...large] = createSystems(
    { ...settings, folder: join(settings.folder, 'many') },
    cleanUp,
    manyFiles,
  )
  rows.push(...(await restartManyFiles(large, settings.samples)))
  const idleRows = await Promise.all([
    idle('', systems.slice(1), settings, (running, id) => verifyNote(running, 'orders', id, caughtUp)),
    idle(`, ${many}`, large, settings, verifyManyFiles),
  ])
  return [...rows, ...idleRows.flat()]
})
