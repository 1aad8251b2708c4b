// Measures what a new project gets: three nodes with one partition. With `--against`, it compares them with those of another
// checkout, and checks that 32 partitions are no slower. The clusters take short turns, so that a change in the machine's speed
// affects both.
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { connect } from '../src/client/connect.ts'
import type { ControlClient } from '../src/client/control-client.ts'
import { partitionOf } from '../src/core/partitions/partition-of.ts'
import { executable } from '../test/support/executable.ts'
import { createDriver, warmUpTogether } from './load/driver.ts'
import { type HttpCluster, startHttpCluster } from './load/glyn-bank.ts'
import { measure } from './measure.ts'
import { clientOf } from './nodes.ts'
import { type Figure, inMs, median, plain, type Row, row } from './report/figures.ts'
import { createScope, runPart } from './run-part.ts'
import type { BenchSettings, CleanUp } from './settings.ts'

type Bounds = Pick<Figure, 'required' | 'goal'>

/** Two starts of one version differ by up to this share. */
const noise = 0.1
const steps = 3
const workflowTimeoutMs = 30_000

const workflowFiles = {
  'aggregates/step.mjs': `export default { type: 'step', emptyState: {}, handle: (_, command) => command, apply: state => state }`,
  'processes/chain.mjs': `import { defineProcess, send } from 'glyn-node'
  export default defineProcess({
    name: 'chain',
    filter: { aggregateTypes: ['step'], eventTypes: ['Step'] },
    correlate: ({ data }) => data.run,
    emptyState: { count: 0 },
    react: (state, { data: { run } }) => {
      const count = state.count + 1
      const command = { type: count < ${steps} ? 'Step' : 'Done', data: { run, count } }
      return { state: { count }, do: [send('step', run + '-' + count, command)] }
    },
  })`,
}

interface Setup {
  /** The folder of a built package. */
  readonly built: string
  readonly folder: string
  readonly partitions: number
  readonly cleanUp: CleanUp
}

const startCluster = ({ built, folder, partitions, cleanUp }: Setup, queries: readonly string[]) =>
  startHttpCluster(folder, cleanUp, {
    nodes: 3,
    queries,
    partitions,
    executable: join(built, 'bin/glyn-node.js'),
  })

/** For an aggregate, offset 0 selects the client of its leader, and 1 and 2 those of the followers. */
async function leaderFirst({ nodes, control }: HttpCluster, { partitions, cleanUp }: Setup) {
  const clients = nodes.map(node => clientOf(node, cleanUp))
  const leaders = new Map((await control.status()).partitions.map(({ id, leader }) => [id, leader]))
  return (type: string, id: string) => {
    const at = nodes.findIndex(({ peerId }) => peerId === leaders.get(partitionOf({ type, id }, partitions)))
    return (offset: number) => clients[(at + offset) % clients.length] as ControlClient
  }
}

async function startBank(setup: Setup, settings: BenchSettings) {
  const cluster = await startCluster(setup, ['balance.ts'])
  const library: { connect: typeof connect } = await import(
    pathToFileURL(join(setup.built, 'dist/index.js')).href
  )
  await cluster.useClient(library.connect)
  const clientsOf = await leaderFirst(cluster, setup)
  const driver = createDriver(cluster.bank, { ...settings, inFlight: [32] })
  const ids = await driver.openAccounts()
  let opened = 0

  async function writeAndRead(): Promise<void> {
    opened += 1
    const id = `read-${opened}`
    const clientAt = clientsOf('bank_account', id)
    const outcome = await clientAt(0).execute('bank_account', id, { type: 'OpenAccount', data: {} })
    if (outcome.type === 'rejected') throw new Error(`${id} was not opened: ${outcome.message}`)
    const answer = await clientAt(1 + (opened % 2)).query('balance', 'get', { id }, { after: outcome.token })
    if ((answer as { id: string } | null)?.id !== id)
      throw new Error(`the read of ${id} was answered with ${JSON.stringify(answer)}`)
  }

  return {
    driver,
    async commandRate(inFlight: number, durationMs: number): Promise<number> {
      await driver.untilUnread()
      return (await driver.sample(ids, inFlight, durationMs)).perSecond
    },
    readRate: async (durationMs: number): Promise<number> =>
      (await measure({ inFlight: 1, warmUpMs: 0, durationMs, send: writeAndRead })).perSecond,
  }
}

/** Resolves with a function that measures the median time from a workflow's first command until its last event arrives. */
async function startWorkflows(setup: Setup) {
  for (const [name, source] of Object.entries(workflowFiles)) {
    const path = join(setup.folder, 'config', name)
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, source)
  }
  const clientsOf = await leaderFirst(await startCluster(setup, []), setup)
  const waiting = new Map<string, PromiseWithResolvers<number>>()
  const ending = new AbortController()
  // In the order of partitions, the stream itself causes no closing round in either checkout.
  const events = clientsOf(
    'step',
    'any',
  )(0).subscribe({
    from: 'start',
    order: 'partition',
    filter: { eventTypes: ['Done'] },
    signal: ending.signal,
  })
  const following = (async () => {
    for await (const { data } of events) {
      const { run, count } = data as { readonly run: string; readonly count: number }
      waiting.get(run)?.resolve(count)
    }
  })().catch(error => {
    if (!ending.signal.aborted) throw error
  })
  setup.cleanUp(() => {
    ending.abort()
    return following
  })
  let runs = 0

  async function send(): Promise<void> {
    runs += 1
    const [run, done] = [`run-${runs}`, Promise.withResolvers<number>()]
    waiting.set(run, done)
    const timer = setTimeout(() => done.reject(new Error(`${run} did not end`)), workflowTimeoutMs)
    const started = clientsOf('step', run)(0).execute('step', run, { type: 'Step', data: { run } })
    const [count] = await Promise.all([done.promise, started]).finally(() => clearTimeout(timer))
    waiting.delete(run)
    if (count !== steps) throw new Error(`${run} ended after ${count} steps`)
  }

  return async (inFlight: number, durationMs: number): Promise<number> =>
    (await measure({ inFlight, warmUpMs: 0, durationMs, send })).p50Ms
}

async function measureWith(partitions: number, settings: BenchSettings, cleanUp: CleanUp): Promise<Row[]> {
  const { otherPackage, compileMs, samples } = settings
  const packages = [dirname(dirname(executable)), ...(otherPackage === null ? [] : [otherPackage])]
  const turnMs = settings.durationMs * 0.35
  const rows: Row[] = []
  const startAll = <Side>(name: string, scope: CleanUp, start: (setup: Setup) => Promise<Side>) =>
    Promise.all(
      packages.map((built, at) =>
        start({
          built,
          folder: join(settings.folder, `${name}-${partitions}-${at}`),
          partitions,
          cleanUp: scope,
        }),
      ),
    )

  /** The ratio is the median over pairs of adjacent turns. No side has two in a row, which would need a wait between them. */
  async function compare<Side>(
    label: string,
    sides: readonly Side[],
    { unit = plain, ...bounds }: Bounds & { readonly unit?: typeof plain },
    takeTurn: (side: Side) => Promise<number>,
  ): Promise<void> {
    const turns: number[][] = []
    for (let pair = 0; pair < 2 * samples + (partitions === 1 ? 1 : -1); pair += 1) {
      const turn: number[] = []
      for (const side of sides) turn.push(await takeTurn(side))
      turns.push(turn)
    }
    const [ours = Number.NaN, theirs] = median(turns, ([own = 0, other = 1]) => own / other)
    const name = `${partitions === 1 ? 'one partition' : `${partitions} partitions`}, ${label}`
    process.stderr.write(
      `  ${name}: ${[ours, theirs ?? []]
        .flat()
        .map(value => value.toFixed(1))
        .join(' against ')}\n`,
    )
    rows.push(
      row('one-partition', name, {
        'this checkout': unit(ours),
        ...(theirs !== undefined && {
          'the other checkout': unit(theirs),
          'this ÷ the other': { ...plain(ours / theirs), ...bounds },
        }),
      }),
    )
  }
  const rate = (min: number): Bounds =>
    partitions === 1 ? { required: { min }, goal: { min: 1.5 } } : { required: { min: 1 - noise } }
  const time =
    partitions === 1 ? { required: { max: 1 }, goal: { max: 0.8 } } : { required: { max: 1 + noise } }

  const scope = createScope(cleanUp)
  const banks = await startAll('bank', scope.cleanUp, setup => startBank(setup, settings))
  await warmUpTogether(
    banks.map(({ driver }) => driver),
    compileMs,
  )
  await compare('commands per second, 32 in flight', banks, rate(1.15), bank => bank.commandRate(32, turnMs))
  await compare('commands per second, 1 in flight', banks, rate(1), bank => bank.commandRate(1, turnMs))
  await Promise.all(banks.map(bank => bank.readRate(compileMs / 2)))
  await compare('commands with a read on another node, per second', banks, rate(1), bank =>
    bank.readRate(turnMs),
  )
  for (const { driver } of banks) await driver.verify()
  await scope.end()

  const workflows = await startAll('workflows', scope.cleanUp, startWorkflows)
  await Promise.all(workflows.map(timeOf => timeOf(4, compileMs)))
  await compare(`time of a workflow with ${steps} steps`, workflows, { ...time, unit: inMs }, timeOf =>
    timeOf(1, turnMs),
  )
  await scope.end()
  return rows
}

await runPart(async (settings, cleanUp) => [
  ...(await measureWith(1, settings, cleanUp)),
  ...(settings.otherPackage === null ? [] : await measureWith(32, settings, cleanUp)),
])
