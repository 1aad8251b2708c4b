// Measures workflows. `--case` selects among these measurements:
//
// - `dbos`: runs of three steps, beside DBOS;
// - `loop`: the time of a step in a long loop;
// - `variants`: runs of three steps with personal data, with 32 partitions, and on three nodes;
// - `gate`: the release gate with `--runs` waiting runs.
import { execFileSync } from 'node:child_process'
import { chmodSync, cpSync, existsSync } from 'node:fs'
import { join } from 'node:path'
import { counted } from '../../src/core/text/counted.ts'
import { measure } from '../measure.ts'
import { clientOf, eventually, ledAsWanted, settled, startChildNode, startLibraryNode } from '../nodes.ts'
import { startPostgres } from '../postgres.ts'
import { type Figure, formatCount, inFlightColumn, inMs, inSeconds, median, plain, type Row, row } from '../report/figures.ts'
import { createScope, runPart } from '../run-part.ts'
import type { BenchSettings, CleanUp } from '../settings.ts'
import { type Count, countOn, createWorkflowConfig, startJob } from '../workflow-app.ts'
import { startDbos } from './dbos.ts'

const loads = [
  { inFlight: 64, required: { min: 2 }, goal: { min: 4 } },
  { inFlight: 1, required: { min: 0.85 }, goal: { min: 1.3 } },
]

const variants = [
  { label: 'one node', nodes: 1, partitions: 1, isPersonal: false },
  { label: 'one node, with personal data', nodes: 1, partitions: 1, isPersonal: true },
  { label: 'one node, with 32 partitions', nodes: 1, partitions: 32, isPersonal: false },
  { label: 'three nodes', nodes: 3, partitions: 1, isPersonal: false },
]

/** The first turn starts a run, and each of these steps adds one. */
const stepsBeforeWait = 9
const runsPerBatch = 1000
const gateTimeoutMs = 600_000

async function verifiedRun(count: Count, steps: number): Promise<void> {
  const result = await count(steps)
  if (result !== steps) throw new Error(`a run of ${steps} steps returned ${JSON.stringify(result)}`)
}

const runsPerSecond = async (count: Count, inFlight: number, durationMs: number): Promise<number> =>
  (await measure({ inFlight, warmUpMs: 0, durationMs, send: () => verifiedRun(count, 3) })).perSecond

/** Like DBOS, the node runs in the process of its callers. A new project has one partition. */
async function startEmbedded(folder: string, cleanUp: CleanUp): Promise<Count> {
  const configDirectory = createWorkflowConfig(join(folder, 'app'))
  return countOn(await startLibraryNode(folder, cleanUp, { configDirectory, partitions: 1 }))
}

/** The systems take turns, so that a change in the machine's speed affects both. */
async function compareWithDbos(settings: BenchSettings, cleanUp: CleanUp): Promise<Row[]> {
  const { folder, compileMs, durationMs, samples } = settings
  const dbos = await startDbos(await startPostgres(folder, cleanUp), cleanUp)
  const own = await startEmbedded(join(folder, 'dbos'), cleanUp)
  for (const count of [dbos, own]) await runsPerSecond(count, 64, compileMs)
  const rows: Row[] = []
  for (const { inFlight, ...bounds } of loads) {
    const turns = []
    for (let turn = 0; turn < samples; turn += 1)
      turns.push({
        theirs: await runsPerSecond(dbos, inFlight, durationMs),
        ours: await runsPerSecond(own, inFlight, durationMs),
      })
    const { ours, theirs } = median(turns, turn => turn.ours / turn.theirs)
    const add = (label: string, figure: Figure) => rows.push(row('workflows', label, { [inFlightColumn(inFlight)]: figure }))
    add('glyn-node, one node', plain(ours))
    add('DBOS on PostgreSQL', plain(theirs))
    add('glyn-node ÷ DBOS', { ...plain(ours / theirs), ...bounds })
  }
  return rows
}

/** The short loop runs before and after the long one, so that a drift of the machine cancels out. */
async function measureLoop({ folder, workflows, compileMs }: BenchSettings, cleanUp: CleanUp): Promise<Row[]> {
  const count = await startEmbedded(join(folder, 'loop'), cleanUp)
  async function stepMs(steps: number): Promise<number> {
    const beganMs = performance.now()
    await verifiedRun(count, steps)
    return (performance.now() - beganMs) / steps
  }
  const [short, long] = [workflows.loopSteps / 10, workflows.loopSteps]
  await runsPerSecond(count, 64, compileMs)
  await stepMs(short)
  const [beforeMs, longMs, afterMs] = [await stepMs(short), await stepMs(long), await stepMs(short)]
  const shortMs = (beforeMs + afterMs) / 2
  return [
    row('workflow-loop', 'one run on an embedded node', {
      [`in a loop of ${formatCount(short)}`]: inMs(shortMs),
      [`in a loop of ${formatCount(long)}`]: inMs(longMs),
      'long ÷ short': { ...plain(longMs / shortMs), required: { max: 1.3 }, goal: { max: 1 } },
    }),
  ]
}

/** These nodes are OS processes of their own, and the callers use the control socket of the first. */
async function measureVariants(settings: BenchSettings, outer: CleanUp): Promise<Row[]> {
  const { compileMs, durationMs, samples } = settings
  const rows: Row[] = []
  for (const [index, { label, nodes, partitions, isPersonal }] of variants.entries()) {
    const { cleanUp, end } = createScope(outer)
    const folder = join(settings.folder, `variant-${index}`)
    const options = { config: createWorkflowConfig(join(folder, 'app'), { isPersonal }), partitions }
    const first = await startChildNode(folder, 'node-1', cleanUp, options)
    for (let number = 2; number <= nodes; number += 1)
      await startChildNode(folder, `node-${number}`, cleanUp, { ...options, bootstrap: first.addresses })
    const client = clientOf(first, cleanUp)
    await settled(client, nodes)
    await ledAsWanted(client)
    const count = countOn(client)
    await runsPerSecond(count, 64, compileMs)
    for (const { inFlight } of loads) {
      const rates: number[] = []
      while (rates.length < samples) rates.push(await runsPerSecond(count, inFlight, durationMs))
      rows.push(row('workflow-variants', label, { [inFlightColumn(inFlight)]: plain(median(rates, rate => rate)) }))
    }
    await end()
  }
  return rows
}

/** A node records no turn before its gate has passed, so the first new run shows when that is. */
async function measureGate(settings: BenchSettings, cleanUp: CleanUp): Promise<Row[]> {
  const runs = settings.workflows.waitingRuns
  const folder = join(settings.folder, 'gate')
  async function start(code?: Parameters<typeof createWorkflowConfig>[1]) {
    const config = createWorkflowConfig(join(folder, 'app'), code)
    const node = await startChildNode(folder, 'node', cleanUp, { config, partitions: 1 })
    return { client: clientOf(node, cleanUp), stop: () => node.signal('SIGTERM') }
  }
  async function secondsToFirstRun(code?: Parameters<typeof start>[0]): Promise<Figure> {
    const beganMs = performance.now()
    const { client, stop } = await start(code)
    await verifiedRun(countOn(client), 1)
    const seconds = (performance.now() - beganMs) / 1000
    await stop()
    return inSeconds(seconds)
  }

  async function seed(): Promise<void> {
  const seeding = await start()
  for (let started = 0; started < runs; started += runsPerBatch) {
    const batch = { length: Math.min(runsPerBatch, runs - started) }
    await Promise.all(Array.from(batch, () => startJob(seeding.client, { steps: stepsBeforeWait, waits: true })))
    await eventually('the runs to wait', async () => {
      const [{ lag, isComplete }] = await seeding.client.processes.list()
      return lag === 0 && isComplete ? null : `the lag is ${lag}`
    })
  }
  await seeding.stop()
  }

  const data = join(folder, 'node')
  const kept = settings.historyFolder === null ? null : join(settings.historyFolder, `runs-${runs}`)
  if (kept !== null && existsSync(kept)) {
    cpSync(kept, data, { recursive: true })
    chmodSync(data, 0o700)
    // Otherwise the first fsync of the node would write the whole copy.
    execFileSync('sync', ['-f', data])
  } else {
    await seed()
    if (kept !== null) cpSync(data, kept, { recursive: true })
  }
  const unchanged = await secondsToFirstRun()
  const changed = await secondsToFirstRun({ timeout: '60d' })

  // Code that lacks their wait must be refused for every run. That verifies the runs, and that the gate replays them all.
  const { client } = await start({ awaited: 'Confirm' })
  const refusal = `would stop ${counted(runs, 'running run')}`
  const missing = async (): Promise<string | null> => {
    const { problems } = await client.status()
    return problems.some(problem => problem.includes(refusal)) ? null : problems.join('; ')
  }
  await eventually(`the problem "${refusal}"`, missing, gateTimeoutMs)
  return [
    row('workflow-gate', `${formatCount(runs)} waiting runs of ten turns`, {
      'without a change': unchanged,
      'with changed code': { ...changed, required: { max: 60 } },
    }),
  ]
}

const cases = { dbos: compareWithDbos, loop: measureLoop, variants: measureVariants, gate: measureGate }

await runPart(async (settings, cleanUp) => {
  const { chosenCases } = settings
  const unknown = chosenCases.find(name => !Object.hasOwn(cases, name))
  if (unknown !== undefined)
    throw new Error(`--case ${unknown}: there is no such case; allowed: ${Object.keys(cases).join(', ')}`)
  const rows: Row[] = []
  for (const [name, measureCase] of Object.entries(cases)) {
    if (chosenCases.length > 0 && !chosenCases.includes(name)) continue
    const scope = createScope(cleanUp)
    rows.push(...(await measureCase(settings, scope.cleanUp)))
    await scope.end()
  }
  return rows
})
