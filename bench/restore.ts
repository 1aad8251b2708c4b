// Times a disaster recovery: from a backup file to one node with its read model, and then to three nodes.
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { executable } from '../test/support/executable.ts'
import { fillNode } from './fill-store.ts'
import { type ChildNode, clientOf, settled, startChildNode } from './nodes.ts'
import { balancesQuery, writeQuery } from './query-files.ts'
import { atMost, formatCount, inSeconds, plain, type Row, row } from './report/figures.ts'
import { runPart } from './run-part.ts'

const timeoutMs = 300_000

const runCommand = (...args: readonly string[]) =>
  promisify(execFile)(process.execPath, [executable, ...args], { timeout: timeoutMs })

await runPart(async ({ folder, accounts, restoreEvents: events }, cleanUp) => {
  const rows: Row[] = []
  const times: number[] = []
  async function step<Result>(label: string, work: () => Promise<Result>): Promise<Result> {
    const startedMs = performance.now()
    const result = await work()
    const seconds = (performance.now() - startedMs) / 1000
    times.push(seconds)
    rows.push(
      row('restore', label, {
        [`time for ${formatCount(events)} events`]: inSeconds(seconds),
        'events per second': plain(events / seconds),
      }),
    )
    return result
  }
  async function untilReadModelIsComplete(node: ChildNode): Promise<void> {
    const client = clientOf(node, cleanUp)
    const total = await client.query('balances', 'total', {}, { after: await client.heads(), timeoutMs })
    if (total !== events) throw new Error(`a restored read model has ${total} deposits instead of ${events}`)
  }

  await fillNode(folder, { events, accounts })
  const source = await startChildNode(folder, 'library-node', cleanUp)
  await settled(source, 1)
  const file = join(folder, 'bank.backup')
  await runCommand('backup', file, '--data-dir', join(folder, 'library-node'))
  await source.signal('SIGTERM')
  writeQuery(folder, 'balances.mjs', balancesQuery)

  await step('`restore` verifies the backup file and writes the database', () =>
    runCommand('restore', file, '--data-dir', join(folder, 'restored')),
  )
  const first = await step('the node starts and builds one read model', async () => {
    const node = await startChildNode(folder, 'restored', cleanUp)
    await untilReadModelIsComplete(node)
    return node
  })
  await step('two more nodes copy the history and build the read model', async () => {
    const options = { bootstrap: first.addresses }
    const others = await Promise.all(['b', 'c'].map(name => startChildNode(folder, name, cleanUp, options)))
    await settled(first, 3)
    await Promise.all(others.map(untilReadModelIsComplete))
  })
  const [restoreSeconds = 0, , joinSeconds = 0] = times
  const value = { ...atMost(0.5, plain(joinSeconds / restoreSeconds)), required: { max: 1.2 } }
  return [...rows, row('ratios', 'time for two nodes to join ÷ time of `restore`', { value })]
})
