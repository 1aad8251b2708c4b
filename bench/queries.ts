// Measures what many small queries cost: start time, memory, and the command rate that all of them keep up with.
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fillNode } from './fill-store.ts'
import { measure } from './measure.ts'
import { accepted, clientOf, openAccounts, processOf, startChildNode } from './nodes.ts'
import { countingQuery, writeQuery } from './query-files.ts'
import { inMegabytes, inSeconds, plain, type Row, row } from './report/figures.ts'
import { runPart } from './run-part.ts'
import { extraAccountId } from './settings.ts'

const events = 10_000
const timeoutMs = 300_000

await runPart(async (settings, cleanUp) => {
  const { accounts, compileMs, durationMs } = settings
  const filled = join(settings.folder, 'filled')
  await fillNode(filled, { events, accounts })
  const rows: Row[] = []
  for (const count of settings.queries) {
    const folder = join(settings.folder, `${count}`)
    cpSync(filled, folder, { recursive: true })
    const names = Array.from({ length: count }, (_, number) => `count-${number}`)
    // The comment makes each file new, so that the compile cache of an earlier run does not help.
    for (const name of names) writeQuery(folder, `${name}.ts`, `${countingQuery(name)}// ${Date.now()}\n`)

    const startedMs = performance.now()
    const node = await startChildNode(folder, 'library-node', cleanUp)
    const client = clientOf(node, cleanUp)
    async function untilCaughtUp(): Promise<void> {
      const options = { after: await client.heads(), timeoutMs }
      await Promise.all(names.map(name => client.query(name, 'get', { id: '' }, options)))
    }
    await untilCaughtUp()
    const readySeconds = (performance.now() - startedMs) / 1000
    // The threads release the memory that they needed to start.
    await sleep(count === 0 ? 0 : compileMs)
    const { memoryBytes } = await processOf(node.control)

    await openAccounts(client, accounts, extraAccountId)
    const send = (number: number) =>
      accepted(client, extraAccountId(number % accounts), 'DepositMoney', { amount: 1 })
    await measure({ inFlight: 32, warmUpMs: compileMs / 2, durationMs: 0, send })
    await untilCaughtUp()
    const loadedMs = performance.now()
    const sent = await measure({ inFlight: 32, warmUpMs: 0, durationMs: 2 * durationMs, send })
    await untilCaughtUp()
    rows.push(
      row('queries', `${count}`, {
        'start, until all have caught up': inSeconds(readySeconds),
        memory: inMegabytes(memoryBytes),
        'commands per second': plain((sent.count * 1000) / (performance.now() - loadedMs)),
      }),
    )
    await node.signal('SIGKILL')
  }
  return rows
})
