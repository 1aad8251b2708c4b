// Fires timers on three loaded nodes: their delay at a steady rate, and the rate at which a burst of them fires.
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { atEvenRate, measure, percentile } from './measure.ts'
import { clientOf, eventually, ledAsWanted, settled, startChildNode } from './nodes.ts'
import { inMs, median, plain, type Row, row } from './report/figures.ts'
import { createScope, runPart } from './run-part.ts'
import type { BenchSettings, CleanUp } from './settings.ts'

/** The process manager receives every command of the load, so its timers always have events to wait for. */
const loadPerSecond = 200
const steadyPerSecond = 50
const alarms = 200

const files = {
  aggregates: `export default {
    type: 'alarm',
    emptyState: { rings: [] },
    handle: (_, { type, data }, { time, metadata }) =>
      ({ type, data: type === 'Ring' ? { dueMs: Date.parse(metadata['glyn.scheduledFor']), atMs: Date.parse(time) } : data }),
    apply: (state, { type, data }) => (type === 'Ring' ? { rings: [...state.rings, data] } : state),
  }`,
  processes: `import { after, defineProcess, send } from 'glyn-node'
  export default defineProcess({
    name: 'alarm',
    filter: { eventTypes: ['Set'] },
    emptyState: {},
    correlate: event => event.aggregate.id,
    react: (_, { aggregate, data }) => Array.from({ length: data.timers }, () => after('2s', send('alarm', aggregate.id, { type: 'Ring' }))),
  })`,
}

interface Ring {
  readonly dueMs: number
  /** When the timer's command was decided. */
  readonly atMs: number
}

interface Sample {
  readonly perSecond: number
  readonly p50Ms: number
  readonly p99Ms: number
}

await runPart(async (settings, cleanUp) => {
  const { otherPackage } = settings
  async function measureSide(name: string, executable?: string): Promise<Sample> {
    const scope = createScope(cleanUp)
    const result = await measureCluster(
      { ...settings, folder: join(settings.folder, name) },
      executable,
      scope.cleanUp,
    )
    await scope.end()
    return result
  }
  const own = await measureSide('own')
  if (otherPackage === null) return [rowOf('this checkout', own)]
  const other = await measureSide('other', join(otherPackage, 'bin/glyn-node.js'))
  return [
    rowOf('this checkout', own),
    rowOf('the other checkout', other),
    row('timer-firing', 'this against the other', {
      'ratio of the rates': { ...plain(own.perSecond / other.perSecond), required: { min: 0.8 } },
      'added median delay': { ...inMs(own.p50Ms - other.p50Ms), required: { max: 250 } },
    }),
  ]
})

function rowOf(label: string, { perSecond, p50Ms, p99Ms }: Sample): Row {
  return row('timer-firing', label, {
    'timers per second': plain(perSecond),
    'median delay': inMs(p50Ms),
    'p99 delay': inMs(p99Ms),
  })
}

async function measureCluster(
  { folder, durationMs, compileMs, samples }: BenchSettings,
  executable: string | undefined,
  cleanUp: CleanUp,
): Promise<Sample> {
  const config = join(folder, 'config')
  for (const [kind, source] of Object.entries(files)) {
    mkdirSync(join(config, kind), { recursive: true })
    writeFileSync(join(config, kind, 'alarm.mjs'), source)
  }
  const first = await startChildNode(folder, 'node-1', cleanUp, { config, executable })
  for (const name of ['node-2', 'node-3'])
    await startChildNode(folder, name, cleanUp, { config, executable, bootstrap: first.addresses })
  const client = clientOf(first, cleanUp)
  await settled(client, 3)
  await ledAsWanted(client)

  async function set(id: string, timers: number): Promise<void> {
    const outcome = await client.execute(
      'alarm',
      id,
      { type: 'Set', data: { timers } },
      { timeoutMs: 60_000 },
    )
    if (outcome.type === 'rejected') throw new Error(outcome.message)
  }

  /** Waits until each alarm has rung exactly this often. */
  async function ringsOf(ids: readonly string[], timers: number): Promise<readonly Ring[]> {
    const all: Ring[] = []
    for (const id of ids)
      await eventually(`${timers} rings of ${id}`, async () => {
        const { rings } = (await client.loadAggregate('alarm', id)).state as {
          readonly rings: readonly Ring[]
        }
        if (rings.length !== timers) return `${rings.length} rings`
        all.push(...rings)
        return null
      })
    return all
  }

  async function burstRate(sample: number): Promise<number> {
    const ids = Array.from({ length: alarms }, (_, number) => `burst-${sample}-${number}`)
    const timers = Math.ceil(durationMs / 50)
    await Promise.all(ids.map(id => set(id, timers)))
    const rings = await ringsOf(ids, timers)
    const elapsedMs =
      Math.max(...rings.map(({ atMs }) => atMs)) - Math.min(...rings.map(({ dueMs }) => dueMs))
    return (rings.length * 1000) / elapsedMs
  }

  async function steadyDelays(): Promise<readonly number[]> {
    const ids: string[] = []
    function send(): Promise<void> {
      const id = `steady-${ids.length}`
      ids.push(id)
      return set(id, 1)
    }
    await atEvenRate({ perSecond: steadyPerSecond, durationMs: samples * durationMs, send })
    // Reads must not compete with the last timers.
    await sleep(2500)
    return (await ringsOf(ids, 1)).map(({ dueMs, atMs }) => atMs - dueMs).sort((a, b) => a - b)
  }

  async function sampleAll(): Promise<Sample> {
    const rates: number[] = []
    for (let sample = 0; sample < samples; sample += 1) rates.push(await burstRate(sample))
    const delays = await steadyDelays()
    return {
      perSecond: median(rates, rate => rate),
      p50Ms: percentile(delays, 0.5),
      p99Ms: percentile(delays, 0.99),
    }
  }

  let sent = 0
  const send = (): Promise<void> => set(`load-${sent++ % alarms}`, 0)
  await measure({ inFlight: 8, warmUpMs: compileMs, durationMs: 0, send })
  let isSampling = true
  async function load(): Promise<void> {
    while (isSampling) await atEvenRate({ perSecond: loadPerSecond, durationMs: 1000, send })
  }
  const sampling = sampleAll().finally(() => {
    isSampling = false
  })
  const [sample] = await Promise.all([sampling, load()])
  return sample
}
