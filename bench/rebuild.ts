// Measures how fast a node rebuilds a read model from its own disk, from the call until the new read model answers.

import type { NodeApi } from '../src/api/node-api.ts'
import { fillNode } from './fill-store.ts'
import { eventually, startLibraryNode } from './nodes.ts'
import { balancesQuery, writeQuery } from './query-files.ts'
import { formatCount, inMegabytes, inSeconds, plain, type Row, row } from './report/figures.ts'
import { runPart } from './run-part.ts'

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

await runPart(async (settings, cleanUp) => {
  const { folder, accounts, events } = settings
  await fillNode(folder, { events, accounts })
  for (const { name, text } of queries) writeQuery(folder, `${name}.mjs`, text)
  const node = await startLibraryNode(folder, cleanUp)
  await eventually('queries that have caught up', async () => {
    const waiting = (await node.queries.list()).filter(({ lag, state }) => lag > 0 || state !== 'running')
    return waiting.length === 0 ? null : JSON.stringify(waiting)
  })
  const rows: Row[] = []
  for (const { name, label } of queries) rows.push(row('rebuild', label, await rebuild(node, name, events)))
  return rows
})

async function rebuild(node: NodeApi, name: string, events: number): Promise<Row['figures']> {
  const startedAt = performance.now()
  const bytesBefore = process.memoryUsage.rss()
  let bytesMax = bytesBefore
  await node.queries.rebuild(name)
  for (;;) {
    await new Promise(resolve => setTimeout(resolve, pollIntervalMs))
    bytesMax = Math.max(bytesMax, process.memoryUsage.rss())
    const query = (await node.queries.list()).find(one => one.name === name)
    if (query?.building === null) break
    const error = query?.building.lastError ?? null
    if (error !== null) throw new Error(`${name}: ${error.message}`)
  }
  const seconds = (performance.now() - startedAt) / 1000
  return {
    [`time for ${formatCount(events)} events`]: inSeconds(seconds),
    'events per second': plain(events / seconds),
    'extra memory': inMegabytes(bytesMax - bytesBefore),
  }
}
