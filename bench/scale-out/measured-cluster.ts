// A cluster of real nodes with the bank, which reports what each of its nodes spends on a load.
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { createSwarmKey } from '../../src/mesh/libp2p/swarm-key.ts'
import { createDriver } from '../load/driver.ts'
import { startHttpCluster } from '../load/glyn-bank.ts'
import { type ChildNode, processOf } from '../nodes.ts'
import type { BenchSettings, CleanUp } from '../settings.ts'
import type { Costs, Sample } from './estimate.ts'

export type Target = 'leaders' | 'any'
export type MeasuredCluster = Awaited<ReturnType<typeof startMeasuredCluster>>

const inFlightPerNode = 64

/** Also sets the node's clock factor. */
async function costsOf(node: ChildNode, clockFactor: number): Promise<Costs> {
  const socket = connect(`\0glyn-scale-out-${node.pid()}`)
  socket.write(String(clockFactor))
  const counts = (await json(socket)) as Pick<Costs, 'frames' | 'bytes'>
  const micros = { main: 0, store: 0, query: 0, other: 0 }
  for (const task of readdirSync(`/proc/${node.pid()}/task`)) {
    const read = (file: string): string => readFileSync(`/proc/${node.pid()}/task/${task}/${file}`, 'utf8')
    const kind = Number(task) === node.pid() ? 'main' : (/store|query/.exec(read('comm'))?.[0] ?? 'other')
    micros[kind as keyof typeof micros] += Number.parseInt(read('schedstat'), 10) / 1000
  }
  return { ...counts, ...micros, syncs: (await processOf(node.control)).syncs }
}

export async function startMeasuredCluster(
  {
    folder,
    size,
    executable,
  }: { readonly folder: string; readonly size: number; readonly executable: string },
  settings: BenchSettings,
  cleanUp: CleanUp,
) {
  mkdirSync(folder)
  const secretFile = join(folder, 'swarm.key')
  writeFileSync(secretFile, createSwarmKey(), { mode: 0o600 })
  const { nodes, bank, control, ignoreLeaders } = await startHttpCluster(folder, cleanUp, {
    nodes: size,
    queries: ['balance.ts'],
    executable,
    flags: ['--secret-file', secretFile],
    nodeFlags: ['--require', join(import.meta.dirname, 'probe.cjs')],
  })
  const measureAll = (clockFactor: number) => Promise.all(nodes.map(node => costsOf(node, clockFactor)))
  const drainMs = (clockFactor: number): number => 200 + (size > 3 ? 600 : 300) * clockFactor
  const terms = async (): Promise<string> =>
    (await control.status()).partitions.map(({ term }) => term).join()
  const termsAtStart = await terms()
  // A question would shrink the query's batches, so only the final check asks one.
  const { readModelTotals, ...unread } = bank
  const driver = createDriver(unread, settings)

  /** An account keeps the node to which its first deposit went. */
  async function openAccounts(): Promise<readonly string[]> {
    const ids = await driver.openAccounts(2 * settings.accounts)
    await driver.depositInAll(ids)
    return ids
  }
  const leaders = await openAccounts()
  ignoreLeaders()
  const accounts = { leaders, any: await openAccounts() }

  return {
    /** With `drains`, the sample includes the work that the load has left: folds, the last gossip and the read models. */
    async sample(target: Target, clockFactor: number, { drains = true } = {}): Promise<Sample> {
      // The first load after a rest costs more.
      if (drains) await driver.sample(accounts[target], inFlightPerNode * size, settings.warmUpMs)
      if (drains) await sleep(drainMs(clockFactor))
      const before = await measureAll(clockFactor)
      const durationMs = settings.durationMs * Math.sqrt(size)
      const { count, seconds } = await driver.sample(accounts[target], inFlightPerNode * size, durationMs)
      if (drains) await sleep(drainMs(clockFactor))
      return { count, seconds, before, after: await measureAll(clockFactor) }
    },
    async verify(): Promise<void> {
      if ((await terms()) !== termsAtStart)
        process.stderr.write(`A leadership moved among ${size} nodes, which raises their costs.\n`)
      await measureAll(1)
      Object.assign(unread, { readModelTotals })
      await driver.verify()
    },
  }
}
