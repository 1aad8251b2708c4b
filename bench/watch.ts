// Measures live queries: 1,000 clients watch different accounts, while one node receives 100 commands per second.

import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { createControlClient } from '../src/client/control-client.ts'
import { type Measurement, summarize } from './measure.ts'
import { accepted, createConfig, openAccounts, processOf, startChildNode } from './nodes.ts'
import { atMost, formatCount, inMs, inPercent, row } from './report/figures.ts'
import { runPart } from './run-part.ts'
import { accountId } from './settings.ts'
import { startWatchers } from './watchers.ts'

const watchers = 1000
const commandsPerSecond = 100

await runPart(async ({ folder, compileMs, warmUpMs, durationMs }, cleanUp) => {
  const balance = 'queries/balance.ts'
  cpSync(new URL(`sample/${balance}`, import.meta.url), join(createConfig(folder), balance))
  const node = await startChildNode(folder, 'a', cleanUp)
  const client = createControlClient({ socketPath: node.control })
  cleanUp(() => client.close())
  await openAccounts(client, watchers)
  /** When each deposit was sent, by `<account> <resulting balance>`. */
  const sentAt = new Map<string, number>()
  let count = 0

  /** An open loop: a slow command does not delay the next one. */
  async function deposit(forMs: number): Promise<{ readonly latency: Measurement; readonly cores: number }> {
    sentAt.clear()
    const before = await processOf(node.control)
    const startedMs = performance.now()
    const commands: Promise<number>[] = []
    for (let dueMs = 0; dueMs < forMs; dueMs += 1000 / commandsPerSecond) {
      await sleep(Math.max(0, startedMs + dueMs - performance.now()))
      // The stride keeps the order of writes independent of the order in which the node runs the watches.
      const id = accountId((count * 617) % watchers)
      const sentMs = performance.now()
      sentAt.set(`${id} ${Math.floor(count / watchers) + 1}`, performance.timeOrigin + sentMs)
      count += 1
      commands.push(
        accepted(client, id, 'DepositMoney', { amount: 1 }).then(() => performance.now() - sentMs),
      )
    }
    const latency = summarize(0, await Promise.all(commands), forMs)
    return {
      latency,
      cores: ((await processOf(node.control)).cpuSeconds - before.cpuSeconds) / (forMs / 1000),
    }
  }

  const measuredMs = 4 * durationMs
  await deposit(compileMs)
  const alone = await deposit(measuredMs)
  const watching = await startWatchers({ socketPath: node.control, count: watchers })
  await deposit(3 * warmUpMs)
  const watched = await deposit(measuredMs)
  await sleep(2000)
  const arrivedAt = await watching.stop()
  const delays = [...sentAt].map(([change, sentMs]) => {
    const arrivedMs = arrivedAt.get(change)
    if (arrivedMs === undefined) throw new Error(`the change ${change} did not reach its watcher`)
    return arrivedMs - sentMs
  })
  const arrival = summarize(0, delays, measuredMs)
  const costs = ({ latency, cores }: typeof alone) => ({
    'median latency of a command': inMs(latency.p50Ms),
    'share of a core': inPercent(cores),
  })
  return [
    row('watch', '0', costs(alone)),
    row('watch', formatCount(watchers), {
      ...costs(watched),
      'from command to update, p50': inMs(arrival.p50Ms),
      'from command to update, p99': atMost(250, inMs(arrival.p99Ms)),
    }),
  ]
})
