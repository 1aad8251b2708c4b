// Measures activities against an HTTP provider that takes 200 ms: calls per second on one node, and a rate limit on three.

import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { createActivityConfig, placeOrders, untilResults } from './activity-app.ts'
import { clientOf, ledAsWanted, partitions, settled, startChildNode } from './nodes.ts'
import { atLeast, atMost, formatCount, plain, type Row, row } from './report/figures.ts'
import { runPart } from './run-part.ts'
import type { BenchSettings, CleanUp } from './settings.ts'

const providerMs = 200
const limitPerSecond = 100
const windowMs = 10_000

async function startProvider(cleanUp: CleanUp) {
  const arrivalsMs: number[] = []
  const server = createServer((request, response) => {
    const id = arrivalsMs.push(performance.now())
    request.resume()
    setTimeout(() => response.end(JSON.stringify({ id })), providerMs)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  cleanUp(() => server.close().closeAllConnections())
  const { port } = server.address() as AddressInfo
  const activity = `
    filter: { eventTypes: ['Place'] },
    concurrency: 200,
    async handle({ aggregate }, { idempotencyKey, signal }) {
      const response = await fetch('http://127.0.0.1:${port}', { method: 'POST', body: idempotencyKey, signal })
      return send('order', aggregate.id, { type: 'Record', data: await response.json() })
    },`
  return { arrivalsMs, activity }
}

/** The activity is paused while its backlog is written, so that the client's work is not measured. */
async function measureCalls(
  { folder, activities }: BenchSettings,
  cleanUp: CleanUp,
  inPartitions: number,
): Promise<Row> {
  const { arrivalsMs, activity } = await startProvider(cleanUp)
  const name = `calls-${inPartitions}`
  const config = createActivityConfig(join(folder, `${name}-config`), activity)
  const node = await startChildNode(folder, name, cleanUp, { partitions: inPartitions, config })
  const client = clientOf(node, cleanUp)
  let placed = 0
  async function perSecond(count: number): Promise<number> {
    await client.handlers.pause('work')
    await placeOrders(client, placed, count)
    placed += count
    const beganMs = performance.now()
    await client.handlers.resume('work')
    await untilResults(client, placed)
    return (count * 1000) / (performance.now() - beganMs)
  }
  // The first round lets the code compile.
  await perSecond(activities.calls / 4)
  const value = await perSecond(activities.calls)
  if (arrivalsMs.length !== placed) throw new Error(`${placed} events led to ${arrivalsMs.length} calls`)
  await node.signal('SIGTERM')
  const where = inPartitions === 1 ? 'one partition' : `${inPartitions} partitions`
  return row('activities', `${formatCount(activities.calls)} events in ${where}`, {
    'calls per second': atLeast(700, plain(value)),
  })
}

async function measureRateLimit({ folder, activities }: BenchSettings, cleanUp: CleanUp): Promise<Row> {
  const { arrivalsMs, activity } = await startProvider(cleanUp)
  const config = createActivityConfig(
    join(folder, 'limit-config'),
    `${activity} rateLimit: '${limitPerSecond}/s'`,
  )
  const first = await startChildNode(folder, 'limit-1', cleanUp, { config })
  for (const name of ['limit-2', 'limit-3'])
    await startChildNode(folder, name, cleanUp, { bootstrap: first.addresses, config })
  const client = clientOf(first, cleanUp)
  await settled(client, 3)
  await ledAsWanted(client)
  await client.handlers.pause('work')
  // With twice the calls that the limit allows, no node runs out of work.
  await placeOrders(client, 0, (2 * limitPerSecond * activities.limitMs) / 1000)
  await client.handlers.resume('work')
  await sleep(activities.limitMs)
  const lastStartMs = performance.now() - windowMs
  // The fullest window starts at a call, and the emptiest just after one.
  const counts = arrivalsMs
    .filter(startMs => startMs <= lastStartMs)
    .map(startMs => arrivalsMs.filter(ms => ms >= startMs && ms < startMs + windowMs).length)
  if (counts.length === 0) throw new Error('the provider received no call in time')
  const allowed = (limitPerSecond * windowMs) / 1000
  return row(
    'rate-limit',
    `${limitPerSecond} per second on three nodes, observed for ${activities.limitMs / 1000} s`,
    {
      'fewest calls in any 10 s': atLeast((allowed * 80) / 100, plain(Math.min(...counts) - 1)),
      'most calls in any 10 s': atMost((allowed * 110) / 100, plain(Math.max(...counts))),
    },
  )
}

await runPart(async (settings, cleanUp) => [
  await measureCalls(settings, cleanUp, 1),
  await measureCalls(settings, cleanUp, partitions),
  await measureRateLimit(settings, cleanUp),
])
