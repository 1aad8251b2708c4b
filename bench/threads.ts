// An experiment that runs the partitions of a node on their own threads. The main thread keeps the clients and the
// routing, and passes commands on.

import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { sendCommand } from '../src/aggregates/remote-aggregates.ts'
import { createCommandId } from '../src/api/commands/command-id.ts'
import { systemClock as clock } from '../src/platform/system-clock.ts'
import { createLeaderTable } from '../src/registry/leader-table.ts'
import { createRouter } from '../src/registry/router.ts'
import { type Measurement, measure } from './measure.ts'
import { partitionOfAccount, partitions } from './nodes.ts'
import { type PartitionHost, startHere, startThread } from './partition-host.ts'
import { inMicros, inMs, plain, type Row, row } from './report/figures.ts'
import { runPart } from './run-part.ts'
import { accountId, type BenchSettings } from './settings.ts'
import { startSharedWriter } from './shared-writer.ts'

interface Variant {
  /** The threads that run partitions. With 0, the main thread runs them all, as in a real node. */
  readonly threads: number
  /** One database with one writer for all of these threads, or one for each. */
  readonly databases: 'one' | 'each'
}

interface MeasuredCpu extends Measurement {
  /** The CPU time per command of the whole process, and of its main thread. */
  readonly cpuMicros: number
  readonly mainMicros: number
}

interface Hosts {
  readonly hosts: readonly PartitionHost[]
  close(): Promise<void>
}

async function startHosts({ threads, databases }: Variant, folder: string): Promise<Hosts> {
  const all = Array.from({ length: partitions }, (_, index) => index + 1)
  const pathOf = (name: string): string => join(folder, `${threads}-${databases}`, name, 'glyn.db')
  if (threads === 0) {
    const host = await startHere({ path: pathOf('main'), partitions: all })
    return { hosts: [host], close: host.close }
  }
  const writer = databases === 'one' ? await startSharedWriter(pathOf('all'), threads) : undefined
  const hosts = await Promise.all(
    Array.from({ length: threads }, (_, thread) =>
      startThread({
        path: pathOf(writer === undefined ? `${thread}` : 'all'),
        partitions: all.filter(partition => partition % threads === thread),
        writer: writer?.ports[thread],
      }),
    ),
  )
  return {
    hosts,
    async close() {
      await Promise.all(hosts.map(host => host.close()))
      await writer?.close()
    },
  }
}

type Send = (id: string, type: string, data: unknown) => Promise<void>

/** Routes commands as a node does. */
function commandsTo(hosts: readonly PartitionHost[]): Send {
  const self = 'self'
  const table = createLeaderTable({ fromConsensus: () => ({ leader: self, term: 1 }) })
  const hostOf = (partition: number): PartitionHost => {
    const host = hosts[partition % hosts.length]
    if (host === undefined) throw new Error(`partition ${partition} has no thread`)
    return host
  }
  const parts = {
    router: createRouter({ self, table, clock, random: Math.random, candidates: () => [] }),
    host: () => ({
      execute: (...call: Parameters<PartitionHost['execute']>) => hostOf(call[0]).execute(...call),
    }),
    remote: { execute: () => Promise.reject(new Error('there is no other node')) },
    partitionOf: ({ id }: { readonly id: string }) => partitionOfAccount(id),
  }
  return async (id, type, data) => {
    const command = {
      aggregate: { type: 'bank_account', id },
      command: { type, data },
      commandId: createCommandId(),
      metadata: {},
    }
    const outcome = await sendCommand(parts, command, { timeoutMs: 30_000, signal: undefined })
    if (outcome.type === 'rejected') throw new Error(`${type} for ${id} was rejected: ${outcome.message}`)
  }
}

type Deposit = (number: number) => Promise<void>

async function measureCpu(deposit: Deposit, settings: BenchSettings, inFlight: number): Promise<MeasuredCpu> {
  await measure({ inFlight, warmUpMs: settings.warmUpMs, durationMs: 1, send: deposit })
  const [before, mainBefore] = [process.cpuUsage(), process.threadCpuUsage()]
  const found = await measure({ inFlight, warmUpMs: 0, durationMs: settings.durationMs, send: deposit })
  const micros = ({ user, system }: NodeJS.CpuUsage): number => (user + system) / found.count
  return {
    ...found,
    cpuMicros: micros(process.cpuUsage(before)),
    mainMicros: micros(process.threadCpuUsage(mainBefore)),
  }
}

await runPart(async settings => {
  const { folder, accounts, compileMs } = settings
  const cores = availableParallelism()
  const variants: Variant[] = [{ threads: 0, databases: 'one' }]
  for (let threads = 1; threads <= Math.max(2, cores); threads *= 2) {
    variants.push({ threads, databases: 'each' })
    if (threads > 1) variants.push({ threads, databases: 'one' })
  }
  const rows: Row[] = []
  for (const variant of variants) {
    const { hosts, close } = await startHosts(variant, folder)
    const send = commandsTo(hosts)
    const opened = Array.from({ length: accounts }, (_, number) => send(accountId(number), 'OpenAccount', {}))
    await Promise.all(opened)
    const deposit: Deposit = number => send(accountId(number % accounts), 'DepositMoney', { amount: 1 })
    await measure({ inFlight: 256, warmUpMs: compileMs, durationMs: 1, send: deposit })
    const label = `${variant.threads}, ${variant.databases === 'one' ? 'one database' : 'a database each'}`
    for (const inFlight of settings.inFlight) {
      const { perSecond, p50Ms, cpuMicros, mainMicros } = await measureCpu(deposit, settings, inFlight)
      rows.push(
        row('threads', `${label}, ${inFlight} in flight`, {
          'commands per second': plain(perSecond),
          p50: inMs(p50Ms),
          'CPU time per command': inMicros(cpuMicros),
          'on the main thread': inMicros(mainMicros),
        }),
      )
    }
    await close()
  }
  return rows
})
