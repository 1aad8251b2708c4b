// Measures what the long backlog of one instance or tenant costs the others, on three nodes with one partition.
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type BacklogCluster, concurrency, startBacklogCluster } from './backlog-cluster.ts'
import { measure } from './measure.ts'
import { eventually } from './nodes.ts'
import { type Figure, formatCount, inMs, median, plain, type Row, row } from './report/figures.ts'
import { runPart } from './run-part.ts'
import type { BenchSettings } from './settings.ts'

const probeIntervalMs = 50
const providerMs = 20
const inFlight = 32

let ids = 0
const middleOf = (values: readonly number[]): number => median(values, value => value)
const rowOf = (label: string, figure: Figure): Row => row('backlogs', label, { result: figure })
const atMost = (value: number, max: number, goal = max): Figure => ({
  ...plain(value),
  required: { max },
  goal: { max: goal },
})

/** Returns the time from the decision of an event until that of its instance's command. */
async function delaysOf({ client, emit }: BacklogCluster, count: number): Promise<number[]> {
  const probes = Array.from({ length: count }, () => `healthy-${ids++}`)
  for (const id of probes) await Promise.all([emit(id, 'Step'), sleep(probeIntervalMs)])
  const delays: number[] = []
  for (const id of probes)
    await eventually(`the command of ${id}`, async () => {
      const times = (await client.loadEvents('job', id)).map(({ data }) => (data as { atMs: number }).atMs)
      const [beganMs = 0, doneMs] = times
      if (times.length > 2) throw new Error(`${id} has sent its command twice`)
      if (doneMs !== undefined) delays.push(doneMs - beganMs)
      return doneMs === undefined ? 'it is missing' : null
    })
  return delays
}

async function measureInstances(cluster: BacklogCluster, settings: BenchSettings): Promise<Row[]> {
  const { backlogs, compileMs, durationMs } = settings
  const { client, emit, emitMany, untilRead } = cluster
  const delayMs = async (): Promise<number> =>
    middleOf(await delaysOf(cluster, (2 * durationMs) / probeIntervalMs))
  await perSecond(cluster, 'Step', compileMs)
  await delayMs()
  const aloneMs = await delayMs()
  await emit('stuck', 'Poison')
  await emitMany(backlogs.events, () => 'stuck', 'Count')
  await untilRead('stuck', backlogs.events)
  await delayMs()
  const stuckMs = await delayMs()

  await cluster.killLeader()
  const killedMs = performance.now()
  await delaysOf(cluster, 1)
  const failoverMs = performance.now() - killedMs
  await cluster.restartLeader()
  await untilRead('stuck', backlogs.events)

  await cluster.repair()
  await delayMs()
  const workingMs = await delayMs()
  const { state } = await client.loadAggregate('glyn.process.relay', 'stuck')
  const { count } = (state as { state: { count: number } }).state
  if (count === 0) throw new Error('the instance with the backlog is still stuck')
  const beside = `beside one with ${formatCount(backlogs.events)} waiting events`
  return [
    rowOf('median delay of an instance, without a backlog', inMs(aloneMs)),
    rowOf(`that delay ${beside} that is stuck ÷ without it`, atMost(stuckMs / aloneMs, 2, 1)),
    rowOf(`that delay ${beside} that is working ÷ without it`, atMost(workingMs / aloneMs, 10, 2)),
    rowOf('share of that backlog that was left after the measurement', plain(1 - count / backlogs.events)),
    rowOf('wait of all instances after the leader is killed, beside the stuck one', inMs(failoverMs)),
  ]
}

async function measureTenants(cluster: BacklogCluster, { backlogs }: BenchSettings): Promise<Row[]> {
  const { provider, emit, emitMany, untilRead } = cluster
  const untilCalls = (what: string, isDone: () => boolean) =>
    eventually(what, async () => (isDone() ? null : `${provider.calls.length} calls`))
  await emitMany(backlogs.events, number => `broken/${number}`, 'Call')
  await untilRead('broken', backlogs.events - 500)
  // The leader dies while calls are running.
  const total = 1.2 * backlogs.finishedCalls
  provider.onCall = () => void (provider.calls.length === backlogs.finishedCalls && cluster.killLeader())
  await emitMany(total, number => `small/${number}`, 'Call')
  await emit('small/last', 'Call')
  await untilCalls('all calls', () => new Set(provider.calls).size === total + 1)
  await sleep(2000)
  const repeated = provider.calls.length - total - 1
  await cluster.restartLeader()

  provider.answerMs = providerMs
  await cluster.client.handlers.pause('carrier')
  await emitMany(backlogs.events, number => `big/${number}`, 'Call')
  await cluster.client.handlers.resume('carrier')
  await emit('other/first', 'Call')
  await untilCalls('the backlog to be read', () => provider.calls.includes('other/first'))
  const overtaking: number[] = []
  for (let probe = 0; probe < 20; probe += 1) {
    await emit(`other/${probe}`, 'Call')
    const before = provider.calls.length
    await untilCalls('the call of another tenant', () => provider.calls.includes(`other/${probe}`))
    overtaking.push(Math.max(0, provider.calls.indexOf(`other/${probe}`) - before))
  }
  const between = `calls of a tenant with ${formatCount(backlogs.events)} waiting between another tenant's acknowledgement and its call`
  return [
    rowOf(`${between}, median of 20`, atMost(middleOf(overtaking), 2 * concurrency, 1)),
    rowOf(`${between}, most of 20`, atMost(Math.max(...overtaking), 2 * concurrency)),
    rowOf(
      `calls that a killed leader's successor repeats, after ${formatCount(backlogs.finishedCalls)} beyond a stuck backlog`,
      atMost(repeated, 400),
    ),
  ]
}

async function measureMemory(
  { emit, emitMany, untilRead }: BacklogCluster,
  { backlogs }: BenchSettings,
): Promise<Row[]> {
  async function bytesAfter(events: number, total: number): Promise<number> {
    await emitMany(events / 100, () => 'stuck', 'Count', 100)
    await untilRead('stuck', total)
    const { heapUsed = 0, external = 0 } = await emit('heap', 'Heap')
    return heapUsed + external
  }
  // The first events fill the caches.
  const [first, { memoryEvents }] = [backlogs.events, backlogs]
  await emit('stuck', 'Poison')
  const before = await bytesAfter(first, first)
  const bytes = ((await bytesAfter(memoryEvents, first + memoryEvents)) - before) / memoryEvents
  return [
    rowOf(
      `bytes of the leader's memory for each of ${formatCount(memoryEvents)} waiting events`,
      atMost(bytes, 100, 40),
    ),
  ]
}

/** The rate includes the time until the readers have caught up. */
async function perSecond(
  { client, emit }: BacklogCluster,
  type: string,
  durationMs: number,
): Promise<number> {
  const [beganMs, before] = [performance.now(), ids]
  await measure({
    inFlight,
    warmUpMs: 0,
    durationMs,
    send: async () => void (await emit(`t-${ids % 7}/${ids++}`, type)),
  })
  await eventually('the readers to catch up', async () => {
    const all = [...(await client.processes.list()), ...(await client.handlers.list())]
    return all.find(({ lag, isComplete }) => lag > 0 || !isComplete)?.name ?? null
  })
  return ((ids - before) * 1000) / (performance.now() - beganMs)
}

async function compareRates(
  sides: readonly [BacklogCluster, BacklogCluster],
  settings: BenchSettings,
): Promise<Row[]> {
  const { samples, durationMs, compileMs } = settings
  const rows: Row[] = []
  for (const [what, type] of Object.entries({ steps: 'Step', calls: 'Call' })) {
    await Promise.all(sides.map(side => perSecond(side, type, compileMs)))
    const ratios: number[] = []
    for (let pair = 0; pair < 2 * samples + 1; pair += 1) {
      const rates: number[] = []
      for (const side of pair % 2 === 0 ? [0, 1] : [1, 0])
        rates[side] = await perSecond(sides[side] as BacklogCluster, type, durationMs)
      ratios.push((rates[0] as number) / (rates[1] as number))
    }
    const figure = { ...plain(middleOf(ratios)), required: { min: 0.9 }, goal: { min: 1 } }
    rows.push(rowOf(`rate of ${what} without a backlog ÷ the other checkout`, figure))
  }
  return rows
}

await runPart(async (settings, cleanUp) => {
  const { folder, otherPackage } = settings
  const rows: Row[] = []
  for (const measureOne of [measureInstances, measureTenants, measureMemory]) {
    const cluster = await startBacklogCluster(join(folder, measureOne.name), cleanUp)
    rows.push(...(await measureOne(cluster, settings)))
    await cluster.stop()
  }
  if (otherPackage === null) return rows
  const sides = await Promise.all([
    startBacklogCluster(join(folder, 'own'), cleanUp),
    startBacklogCluster(join(folder, 'other'), cleanUp, join(otherPackage, 'bin/glyn-node.js')),
  ])
  return [...rows, ...(await compareRates(sides, settings))]
})
