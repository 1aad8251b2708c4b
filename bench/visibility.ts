// Measures how long an event takes to reach a query on another node, with and without the global order. One of three
// nodes receives 1,000 commands per second, and a second one is queried with the position tokens of some of them.

import { createControlClient } from '../src/client/control-client.ts'
import { atRate, summarize } from './measure.ts'
import { eventually, ledAsWanted, openAccounts, settled, startChildNode, startLibraryNode } from './nodes.ts'
import { countingQuery, writeQuery } from './query-files.ts'
import { atMost, inMs, plain, type Row, row } from './report/figures.ts'
import { runPart } from './run-part.ts'
import { accountId } from './settings.ts'

const commandsPerSecond = 1000
/** A read costs more than a command, so only every twentieth command is followed. */
const followedEach = 20

await runPart(async (settings, cleanUp) => {
  const { folder, accounts, compileMs, durationMs } = settings
  writeQuery(folder, 'counting.ts', countingQuery('counting'))
  const node = await startLibraryNode(folder, cleanUp)
  const other = await startChildNode(folder, 'b', cleanUp, { bootstrap: node.addresses() })
  await startChildNode(folder, 'c', cleanUp, { bootstrap: node.addresses() })
  await settled(node, 3)
  await ledAsWanted(node)
  await openAccounts(node, accounts)
  const client = createControlClient({ socketPath: other.control })
  cleanUp(() => client.close())
  let latencies: number[] = []
  let asked: Promise<unknown>[] = []
  let query = 'counting'
  const ask = async (id: string, after: string): Promise<void> => {
    const acceptedAt = performance.now()
    await client.query(query, 'get', { id }, { after, timeoutMs: 30_000 })
    latencies.push(performance.now() - acceptedAt)
  }
  const follow = async (number: number): Promise<void> => {
    const id = accountId(number % accounts)
    const command = { type: 'DepositMoney', data: { amount: 1 } }
    const outcome = await node.execute('bank_account', id, command, { timeoutMs: 30_000 })
    if (outcome.type === 'rejected') throw new Error(outcome.message)
    // The next commands do not wait for the answer.
    if (number % followedEach === 0) asked.push(ask(id, outcome.token))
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
  const measureRow = async (label: string, goalMs: number): Promise<Row> => {
    const { perSecond, p50Ms, p99Ms } = await work(3 * durationMs)
    return row('visibility', label, {
      'commands per second': plain(perSecond),
      p50: atMost(goalMs, inMs(p50Ms)),
      p99: inMs(p99Ms),
    })
  }
  await work(2 * compileMs)
  const unordered = await measureRow('with the default order', 10)
  query = 'ordered'
  writeQuery(folder, 'ordered.ts', countingQuery(query, "order: 'cluster',"))
  await eventually('the ordered query on the other node', async () => {
    const found = (await other.status()).queries.find(({ name }) => name === query)
    return found?.state === 'running' && found.progress === null ? null : JSON.stringify(found)
  })
  await work(compileMs / 2)
  return [unordered, await measureRow("with `order: 'cluster'`", 150)]
})
