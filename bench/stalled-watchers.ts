// Measures what clients that do not read cost a node: the memory of 5,000 stalled watchers, and of four large answers at once.
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { get, type IncomingMessage } from 'node:http'
import { connect } from 'node:net'
import { join } from 'node:path'
import { finished } from 'node:stream/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { summarize } from './measure.ts'
import { accepted, type ChildNode, clientOf, createConfig, processOf, startChildNode } from './nodes.ts'
import { atMost, formatCount, inMegabytes, inMs, inSeconds, plain, row } from './report/figures.ts'
import { createScope, runPart } from './run-part.ts'
import { accountId, type CleanUp } from './settings.ts'

const stalledWatchers = 5000
/** The answer changes after each group has connected, so the watchers stall on different answers. */
const groupWatchers = 250
const changes = 50
const changeMsMax = 30_000
const largeAnswers = 4
const sampleIntervalMs = 100

const query = `
import { defineQuery } from 'glyn-node'
export default defineQuery({
  name: 'padded',
  init: db => void db.exec('create table if not exists accounts (id text primary key)'),
  handle: (id, _, { db }) => void db.prepare('replace into accounts values (?)').run(id),
  answer: {
    count: db => [db.prepare('select count(*) from accounts').pluck().get(), 'x'.repeat(900 * 1024)],
    large: () => 'x'.repeat(200e6),
  },
})`

/** Returns the largest growth of the node's resident memory while the work runs. */
async function peakGrowthOf({ control }: ChildNode, work: () => Promise<void>): Promise<number> {
  const { memoryBytes: before } = await processOf(control)
  let peak = before
  let isDone = false
  const sample = async (): Promise<void> => {
    for (; !isDone; await sleep(sampleIntervalMs))
      peak = Math.max(peak, (await processOf(control)).memoryBytes)
  }
  const working = work().finally(() => {
    isDone = true
  })
  await Promise.all([working, sample()])
  return peak - before
}

/** Resolves when the response has begun. The rest is never read. */
async function stall({ control }: ChildNode, cleanUp: CleanUp): Promise<void> {
  const socket = connect(control)
  cleanUp(() => void socket.destroy())
  socket.write('GET /v1/watch/padded/count HTTP/1.1\r\nhost: localhost\r\n\r\n')
  await once(socket, 'readable')
  const status = String(socket.read(12))
  if (status !== 'HTTP/1.1 200') throw new Error(`a watch was refused with ${status}`)
}

async function measureWatchers(node: ChildNode, cleanUp: CleanUp) {
  const client = clientOf(node, cleanUp)
  const healthy = client.watch('padded', 'count', {})[Symbol.asyncIterator]()
  let accounts = 0
  /** Returns the time from a command until the healthy watcher has its answer. */
  async function change(): Promise<number> {
    const sentMs = performance.now()
    await accepted(client, accountId(accounts), 'OpenAccount', {})
    accounts += 1
    const deadline = setTimeout(() => void healthy.return?.(), changeMsMax)
    for (let next = await healthy.next(); next.done !== true; next = await healthy.next()) {
      if ((next.value.answer as readonly unknown[])[0] !== accounts) continue
      clearTimeout(deadline)
      return performance.now() - sentMs
    }
    throw new Error(`the healthy watcher did not receive a change within ${changeMsMax} ms`)
  }
  // The changes alone make the heaps of the node and its query grow. That is reported apart from the watchers' memory.
  const warmUpBytes = await peakGrowthOf(node, async () => {
    while (accounts < changes) await change()
  })
  const delays: number[] = []
  const grownBytes = await peakGrowthOf(node, async () => {
    for (let count = 0; count < stalledWatchers; count += groupWatchers) {
      await Promise.all(Array.from({ length: groupWatchers }, () => stall(node, cleanUp)))
      await change()
    }
    while (delays.length < changes) delays.push(await change())
  })
  return row('stalled-watchers', formatCount(stalledWatchers), {
    'added memory': atMost(300, inMegabytes(grownBytes)),
    'added before by the changes alone': inMegabytes(warmUpBytes),
    'changes that a healthy watcher received': plain(accounts - changes),
    'from command to update, p50': inMs(summarize(0, delays, 1).p50Ms),
  })
}

async function measureLargeAnswers(node: ChildNode) {
  const ask = async (): Promise<void> => {
    const path = '/v1/queries/padded/large?timeoutMs=120000'
    const [response] = (await once(get({ socketPath: node.control, path, agent: false }), 'response')) as [
      IncomingMessage,
    ]
    if (response.statusCode !== 200) throw new Error(`a large answer failed with HTTP ${response.statusCode}`)
    await finished(response.resume())
  }
  const startedMs = performance.now()
  const grownBytes = await peakGrowthOf(node, async () => {
    await Promise.all(Array.from({ length: largeAnswers }, ask))
  })
  return row('large-answers', formatCount(largeAnswers), {
    'added memory': inMegabytes(grownBytes),
    'until the last has arrived': inSeconds((performance.now() - startedMs) / 1000),
  })
}

await runPart(async ({ folder }, cleanUp) => {
  const queries = join(createConfig(folder), 'queries')
  mkdirSync(queries, { recursive: true })
  writeFileSync(join(queries, 'padded.js'), query)
  const scope = createScope(cleanUp)
  const watchers = await measureWatchers(await startChildNode(folder, 'a', scope.cleanUp), scope.cleanUp)
  await scope.end()
  return [watchers, await measureLargeAnswers(await startChildNode(folder, 'b', cleanUp))]
})
