// A cluster of real nodes with the bank, which reports what each of its nodes spends on a load.
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { availableParallelism, setPriority } from 'node:os'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { createSwarmKey } from '../../src/mesh/libp2p/swarm-key.ts'
import { createDriver } from '../load/driver.ts'
import { startHttpCluster } from '../load/glyn-bank.ts'
import { type ChildNode, processOf } from '../nodes.ts'
import type { BenchSettings, CleanUp } from '../settings.ts'
import type { Costs, Sample } from './estimate.ts'

export type Target = 'leaders' | 'any'
export type MeasuredCluster = Awaited<ReturnType<typeof startMeasuredCluster>>

const inFlightPerNode = 64
const nodeNiceness = 10

const tasksOf = (node: ChildNode): readonly string[] => readdirSync(`/proc/${node.pid()}/task`)

/** A guess for this many loaded nodes, which the warm-up corrects. */
export const firstClockFactor = (size: number): number => Math.max(1, (1.5 * size) / availableParallelism())

/** Also sets the node's clock factor. */
async function costsOf(node: ChildNode, clockFactor: number): Promise<Costs> {
  const socket = connect(`\0glyn-scale-out-${node.pid()}`)
  socket.write(String(clockFactor))
  const counts = (await json(socket)) as Pick<Costs, 'frames' | 'bytes'>
  const micros = { main: 0, store: 0, query: 0, other: 0 }
  for (const task of tasksOf(node)) {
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
    onRing,
  }: {
    readonly folder: string
    readonly size: number
    readonly executable: string
    readonly onRing: boolean
  },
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
    onRing,
    // This timeout is not slowed, and would close idle connections between the samples.
    flags: ['--secret-file', secretFile, '--http-keep-alive', '10m'],
    nodeFlags: ['--require', join(import.meta.dirname, 'probe.cjs')],
  })
  const measureAll = (clockFactor: number) => Promise.all(nodes.map(node => costsOf(node, clockFactor)))
  const terms = async (): Promise<string> =>
    (await control.status()).partitions.map(({ term }) => term).join()
  // Real clients have machines of their own, and the load generator must not be the limit.
  for (const node of nodes) for (const task of tasksOf(node)) setPriority(Number(task), nodeNiceness)
  // At full speed, starved nodes would hold elections during the first load.
  await measureAll(firstClockFactor(size))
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
    size,
    async sample(target: Target, clockFactor: number, durationMs: number): Promise<Sample> {
      const termsBefore = await terms()
      const before = await measureAll(clockFactor)
      const { count, seconds } = await driver.sample(accounts[target], inFlightPerNode * size, durationMs)
      const after = await measureAll(clockFactor)
      if ((await terms()) !== termsBefore)
        process.stderr.write(`A leadership moved during a sample of ${size} nodes, which raises its costs.\n`)
      return { count, seconds, before, after }
    },
    async verify(): Promise<void> {
      await measureAll(1)
      Object.assign(unread, { readModelTotals })
      await driver.verify()
    },
  }
}
