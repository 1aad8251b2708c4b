// Measures how long an event takes to reach a query on another node, in each of the three orders. One of three
// nodes receives 1,000 commands per second, and a second one is queried with the position tokens of some of them.
// With `--against`, it compares the default order with that of another checkout, in alternating turns.

import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { createControlClient } from '../src/client/control-client.ts'
import type { createNode } from '../src/node/create-node.ts'
import { executable } from '../test/support/executable.ts'
import { atRate, type Measurement, summarize } from './measure.ts'
import { eventually, ledAsWanted, openAccounts, settled, startChildNode, startLibraryNode } from './nodes.ts'
import { countingQuery, writeQuery } from './query-files.ts'
import { atMost, inMs, median, plain, type Row, row } from './report/figures.ts'
import { runPart } from './run-part.ts'
import { accountId, type BenchSettings, type CleanUp } from './settings.ts'

const commandsPerSecond = 1000
/** A read costs more than a command, so only every twentieth command is followed. */
const followedEach = 20

/** `built` is the folder of a package. Without it, the embedded node runs from the source. */
async function startCluster({ folder, accounts }: BenchSettings, cleanUp: CleanUp, built?: string) {
  const library: { readonly createNode?: typeof createNode } =
    built === undefined ? {} : await import(pathToFileURL(join(built, 'dist/index.js')).href)
  writeQuery(folder, 'counting.ts', countingQuery('counting'))
  const node = await startLibraryNode(folder, cleanUp, {}, library.createNode)
  const options = { bootstrap: node.addresses(), executable: built && join(built, 'bin/glyn-node.js') }
  const other = await startChildNode(folder, 'b', cleanUp, options)
  await startChildNode(folder, 'c', cleanUp, options)
  await settled(node, 3)
  await ledAsWanted(node)
  await openAccounts(node, accounts)
  const client = createControlClient({ socketPath: other.control })
  cleanUp(() => client.close())
  let latencies: number[] = []
  let asked: Promise<unknown>[] = []
  let query = 'counting'
  const ask = async (id: string, after: string, sequence: number): Promise<void> => {
    const acceptedAt = performance.now()
    const answer = await client.query(query, 'get', { id }, { after, timeoutMs: 30_000 })
    latencies.push(performance.now() - acceptedAt)
    const events = (answer as { readonly events: number } | null)?.events ?? 0
    if (events < sequence) throw new Error(`the query has ${events} of the ${sequence} events of ${id}`)
  }
  const follow = async (number: number): Promise<void> => {
    const id = accountId(number % accounts)
    const command = { type: 'DepositMoney', data: { amount: 1 } }
    const outcome = await node.execute('bank_account', id, command, { timeoutMs: 30_000 })
    if (outcome.type === 'rejected') throw new Error(outcome.message)
    // The next commands do not wait for the answer.
    if (number % followedEach === 0) asked.push(ask(id, outcome.token, outcome.sequence))
  }
  const work = async (workMs: number) => {
    latencies = []
    asked = []
    const { sent, seconds } = await atRate({
      perSecond: commandsPerSecond,
      durationMs: workMs,
      send: follow,
    })
    await Promise.all(asked)
    return { ...summarize(0, latencies, seconds * 1000), perSecond: sent / seconds }
  }
  async function useOrder(order: 'cluster' | 'partition'): Promise<void> {
    query = `by-${order}`
    writeQuery(folder, `${query}.ts`, countingQuery(query, `order: '${order}',`))
    await eventually('the ordered query on the other node', async () => {
      const found = (await other.status()).queries.find(({ name }) => name === query)
      return found?.state === 'running' && found.progress === null ? null : JSON.stringify(found)
    })
  }
  return { work, useOrder }
}

const rowOf = (label: string, goalMs: number, { perSecond, p50Ms, p99Ms }: Measurement): Row =>
  row('visibility', label, {
    'commands per second': plain(perSecond),
    p50: atMost(goalMs, inMs(p50Ms)),
    p99: inMs(p99Ms),
  })

/** The ratio is the median over pairs of adjacent turns. The side that goes first alternates. */
async function compare(otherPackage: string, settings: BenchSettings, cleanUp: CleanUp): Promise<Row[]> {
  const start = (name: string, built: string) =>
    startCluster({ ...settings, folder: join(settings.folder, name) }, cleanUp, built)
  const own = await start('own', dirname(dirname(executable)))
  const other = await start('other', otherPackage)
  await Promise.all([own, other].map(({ work }) => work(3 * settings.compileMs)))
  const turnMs = settings.durationMs / 2
  const pairs: { readonly ours: Measurement; readonly theirs: Measurement }[] = []
  for (let pair = 0; pair < 3 * settings.samples; pair += 1) {
    const before = pair % 2 === 0 ? await other.work(turnMs) : undefined
    pairs.push({ ours: await own.work(turnMs), theirs: before ?? (await other.work(turnMs)) })
  }
  const { ours, theirs } = median(pairs, pair => pair.ours.p50Ms / pair.theirs.p50Ms)
  return [
    rowOf('in the other checkout', 10, theirs),
    rowOf('in this checkout', 10, ours),
    row('ratios', 'lag of a query on another node, p50, this checkout ÷ the other', {
      value: plain(ours.p50Ms / theirs.p50Ms),
    }),
  ]
}

await runPart(async (settings, cleanUp) => {
  const { otherPackage, compileMs, durationMs } = settings
  if (otherPackage !== null) return await compare(otherPackage, settings, cleanUp)
  const { work, useOrder } = await startCluster(settings, cleanUp)
  await work(2 * compileMs)
  const rows = [rowOf('with the default order', 10, await work(3 * durationMs))]
  // The global order comes last, because its barriers would slow the others.
  for (const order of ['partition', 'cluster'] as const) {
    await useOrder(order)
    await work(compileMs / 2)
    rows.push(rowOf(`with \`order: '${order}'\``, order === 'cluster' ? 150 : 10, await work(3 * durationMs)))
  }
  return rows
})
