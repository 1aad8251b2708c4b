// How long an event takes into a query of another node: three nodes, a thousand commands per second at one of them, and the question for
// some of these to a second one, with the token of the command. Then the same to a query that sees all events in one order, and to the first
// one again, while that order is on.
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createControlClient } from '../src/client/control-client.ts'
import { counting } from './beside-queries.ts'
import { atRate, type Measurement, summarize } from './measure.ts'
import {
  createConfig,
  eventually,
  ledAsWanted,
  openAccounts,
  settled,
  startChildNode,
  startLibraryNode,
} from './nodes.ts'
import { accountId, runPart } from './settings.ts'

const commandsPerSecond = 1000
/** A question costs more than a command: one in so many is followed. */
const followedEach = 20

export interface VisibilityResult extends Measurement {
  readonly ordered: Measurement
  /** Of the query without an order, while the other one runs. */
  readonly besideOrdered: Measurement
}

await runPart<VisibilityResult>(async (settings, cleanUp) => {
  const { folder, accounts, compileMs, durationMs } = settings
  const queries = join(createConfig(folder), 'queries')
  mkdirSync(queries, { recursive: true })
  writeFileSync(join(queries, 'counting.ts'), counting)
  const node = await startLibraryNode(folder, cleanUp)
  const other = await startChildNode(folder, 'b', cleanUp, node.addresses())
  await startChildNode(folder, 'c', cleanUp, node.addresses())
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
  const work = async (workMs: number): Promise<Measurement> => {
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
  await work(compileMs)
  const inAnyOrder = await work(3 * durationMs)
  query = 'ordered'
  const text = counting.replace("name: 'counting'", "name: 'ordered', order: 'cluster'")
  writeFileSync(join(queries, 'ordered.ts'), text)
  await eventually('the other node has built the ordered query', async () => {
    const found = (await other.status()).queries.find(({ name }) => name === query)
    return found?.state === 'running' && found.progress === null ? null : JSON.stringify(found)
  })
  await work(compileMs)
  const ordered = await work(3 * durationMs)
  query = 'counting'
  return { ...inAnyOrder, ordered, besideOrdered: await work(3 * durationMs) }
})
