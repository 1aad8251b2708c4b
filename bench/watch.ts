// Live queries beside commands: 1,000 watchers of different accounts over HTTP, and 100 commands per second on one node.
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { createControlClient } from '../src/client/control-client.ts'
import { type Measurement, summarize } from './measure.ts'
import { accepted, createConfig, openAccounts, processOf, startChildNode } from './nodes.ts'
import { accountId, runPart } from './settings.ts'
import { startWatchers } from './watchers.ts'

export interface WatchResult {
  readonly watchers: number
  /** The latency of commands without watchers, and with them. */
  readonly alone: Measurement
  readonly watched: Measurement
  /** The time from sending a command until its watcher has the changed answer. */
  readonly arrival: Measurement
  /** The cores that the node used without watchers, and with them. */
  readonly coresAlone: number
  readonly coresWatched: number
}

const watchers = 1000
const commandsPerSecond = 100

await runPart<WatchResult>(async ({ folder, compileMs, warmUpMs, durationMs }, cleanUp) => {
  const balance = 'queries/balance.ts'
  cpSync(new URL(`../config/${balance}`, import.meta.url), join(createConfig(folder), balance))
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

  const measuredMs = 5 * durationMs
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
  return {
    watchers,
    alone: alone.latency,
    watched: watched.latency,
    arrival: summarize(0, delays, measuredMs),
    coresAlone: alone.cores,
    coresWatched: watched.cores,
  }
})
