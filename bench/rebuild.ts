// Measures how fast a node rebuilds a read model from its own disk, from the call until the new read model answers.
// With `--against`, a node of each checkout runs as an OS process, and they take turns.

import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { NodeApi } from '../src/api/node-api.ts'
import { fillNode } from './fill-store.ts'
import { clientOf, eventually, processOf, startChildNode, startLibraryNode } from './nodes.ts'
import { balancesQuery, writeQuery } from './query-files.ts'
import { formatCount, inMegabytes, inSeconds, median, plain, type Row, row } from './report/figures.ts'
import { runPart } from './run-part.ts'
import type { BenchSettings, CleanUp } from './settings.ts'

const countingFunction = `
let count = 0
export default (aggregateId, events) => {
  count += events.length
}
`
const queries = [
  { name: 'counting', label: 'a function that only counts', text: countingFunction },
  { name: 'balances', label: 'a query that writes a row for each event', text: balancesQuery },
]
const pollIntervalMs = 20

type Queries = Pick<NodeApi['queries'], 'list' | 'rebuild'>

await runPart(async (settings, cleanUp) => {
  const { folder, accounts, events, otherCheckout, otherPackage } = settings
  if (otherCheckout !== null && otherPackage !== null)
    return await compare({ ...settings, otherCheckout, otherPackage }, cleanUp)
  await fillNode(folder, { events, accounts })
  writeQueries(folder)
  const node = await startLibraryNode(folder, cleanUp)
  await caughtUp(node.queries)
  const rows: Row[] = []
  for (const { name, label } of queries) {
    const bytesBefore = process.memoryUsage.rss()
    let bytesMax = bytesBefore
    const seconds = await rebuild(node.queries, name, () => {
      bytesMax = Math.max(bytesMax, process.memoryUsage.rss())
    })
    rows.push(
      row('rebuild', label, {
        [`time for ${formatCount(events)} events`]: inSeconds(seconds),
        'events per second': plain(events / seconds),
        'extra memory': inMegabytes(bytesMax - bytesBefore),
      }),
    )
  }
  return rows
})

async function compare(
  settings: BenchSettings & { readonly otherCheckout: string; readonly otherPackage: string },
  cleanUp: CleanUp,
): Promise<Row[]> {
  const { events, accounts, samples, otherCheckout, otherPackage } = settings
  const start = async (side: string, fill: typeof fillNode, executable?: string) => {
    const folder = join(settings.folder, side)
    await fill(folder, { events, accounts })
    writeQueries(folder)
    const node = await startChildNode(folder, 'library-node', cleanUp, { executable })
    const client = clientOf(node, cleanUp)
    await caughtUp(client.queries)
    return async (name: string) => {
      const before = await processOf(node.control)
      const seconds = await rebuild(client.queries, name)
      return { seconds, cpuSeconds: (await processOf(node.control)).cpuSeconds - before.cpuSeconds }
    }
  }
  // Each checkout writes the history in its own format.
  const ofOther: { fillNode: typeof fillNode } = await import(
    pathToFileURL(join(otherCheckout, 'bench/fill-store.ts')).href
  )
  const [rebuildOwn, rebuildOther] = await Promise.all([
    start('own', fillNode),
    start('other', ofOther.fillNode, join(otherPackage, 'bin/glyn-node.js')),
  ])
  const rows: Row[] = []
  for (const { name, label } of queries) {
    const turns = []
    for (let turn = 0; turn < samples; turn += 1)
      turns.push({ own: await rebuildOwn(name), other: await rebuildOther(name) })
    const { own, other } = median(turns, turn => turn.own.seconds / turn.other.seconds)
    rows.push(
      row('rebuild', label, {
        [`time for ${formatCount(events)} events`]: inSeconds(own.seconds),
        'time ÷ the other checkout': plain(own.seconds / other.seconds),
        'CPU time ÷ the other checkout': plain(own.cpuSeconds / other.cpuSeconds),
      }),
    )
  }
  return rows
}

function writeQueries(folder: string): void {
  for (const { name, text } of queries) writeQuery(folder, `${name}.mjs`, text)
}

function caughtUp(api: Queries): Promise<void> {
  return eventually('queries that have caught up', async () => {
    const waiting = (await api.list()).filter(({ lag, state }) => lag > 0 || state !== 'running')
    return waiting.length === 0 ? null : JSON.stringify(waiting)
  })
}

/** Returns its duration in seconds. */
async function rebuild(api: Queries, name: string, onPoll?: () => void): Promise<number> {
  const startedAt = performance.now()
  await api.rebuild(name)
  for (;;) {
    await new Promise(resolve => setTimeout(resolve, pollIntervalMs))
    onPoll?.()
    const query = (await api.list()).find(one => one.name === name)
    if (query?.building === null) return (performance.now() - startedAt) / 1000
    const error = query?.building.lastError ?? null
    if (error !== null) throw new Error(`${name}: ${error.message}`)
  }
}
