// Measures workflows. `--case` selects among `dbos` (three steps, beside DBOS) and `loop` (the time of a step in a long loop).
import { join } from 'node:path'
import { measure } from '../measure.ts'
import { startLibraryNode } from '../nodes.ts'
import { startPostgres } from '../postgres.ts'
import { type Figure, formatCount, inFlightColumn, inMs, median, plain, type Row, row } from '../report/figures.ts'
import { createScope, runPart } from '../run-part.ts'
import type { BenchSettings, CleanUp } from '../settings.ts'
import { type Count, countOn, createWorkflowConfig } from '../workflow-app.ts'
import { startDbos } from './dbos.ts'

const loads = [
  { inFlight: 64, required: { min: 2 }, goal: { min: 4 } },
  { inFlight: 1, required: { min: 0.85 }, goal: { min: 1.3 } },
]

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
    add('DBOS', plain(theirs))
    add('one embedded node', plain(ours))
    add('one embedded node ÷ DBOS', { ...plain(ours / theirs), ...bounds })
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

const cases = { dbos: compareWithDbos, loop: measureLoop }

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
