// A cluster of real nodes with the bank, each under a CPU quota, which reports what its nodes spend on a load.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { createSwarmKey } from '../../src/mesh/libp2p/swarm-key.ts'
import { createDriver } from '../load/driver.ts'
import { startHttpCluster } from '../load/glyn-bank.ts'
import { ResponseError } from '../load/http-client.ts'
import { measure } from '../measure.ts'
import type { ChildNode } from '../nodes.ts'
import type { BenchSettings, CleanUp } from '../settings.ts'
import { createControlGroup } from './control-group.ts'
import type { Costs, Sample, Thread } from './samples.ts'

export interface Load {
  /** Where the commands go. Questions always go to any node. */
  readonly target: 'leaders' | 'any'
  readonly questionsPerCommand: number
}

export interface MeasuredCluster {
  readonly size: number
  /** Gives each node this share of a core, and slows its clock to match. Null removes the quota. */
  setQuota(cores: number | null): Promise<void>
  /** The time includes the wait until the read model of every node has caught up. */
  sample(load: Load, durationMs: number): Promise<Sample>
  /** Throws unless the ledger and every read model have exactly the acknowledged deposits. */
  verify(): Promise<void>
}

export interface ClusterShape {
  readonly folder: string
  readonly size: number
  readonly executable: string
  readonly onRing: boolean
}

const inFlightPerNode = 128
const overloaded = 429

/** Also sets the node's clock factor. */
async function costsOf(node: ChildNode, clockFactor: number): Promise<Costs> {
  const socket = connect(`\0glyn-scale-out-${node.pid()}`)
  socket.write(String(clockFactor))
  const bytes = (await json(socket)) as number
  const micros = { main: 0, store: 0, query: 0, other: 0 }
  for (const task of readdirSync(`/proc/${node.pid()}/task`)) {
    const read = (file: string): string => readFileSync(`/proc/${node.pid()}/task/${task}/${file}`, 'utf8')
    const kind = Number(task) === node.pid() ? 'main' : (/store|query/.exec(read('comm'))?.[0] ?? 'other')
    micros[kind as Thread] += Number.parseInt(read('schedstat'), 10) / 1000
  }
  return { bytes, ...micros }
}

export async function startMeasuredCluster(
  { folder, size, executable, onRing }: ClusterShape,
  settings: BenchSettings,
  cleanUp: CleanUp,
): Promise<MeasuredCluster> {
  const secretFile = join(folder, 'swarm.key')
  writeFileSync(secretFile, createSwarmKey(), { mode: 0o600 })
  const { nodes, bank, control, askBalance, ignoreLeaders } = await startHttpCluster(folder, cleanUp, {
    nodes: size,
    queries: ['balance.ts'],
    executable,
    onRing,
    // This timeout is not slowed, and would close idle connections between the samples.
    flags: ['--secret-file', secretFile, '--http-keep-alive', '10m'],
    // V8's own clock is not slowed, so it would take a throttled or resting node for idle, and drop its compiled code.
    nodeFlags: [
      '--no-memory-reducer',
      '--no-flush-bytecode',
      '--require',
      join(import.meta.dirname, 'probe.cjs'),
    ],
  })
  const groups = nodes.map(node => {
    const group = createControlGroup(Number(node.pid()))
    cleanUp(() => group.remove())
    return group
  })
  let clockFactor = 1
  const measureAll = (): Promise<Costs[]> => Promise.all(nodes.map(node => costsOf(node, clockFactor)))
  const terms = async (): Promise<string> =>
    (await control.status()).partitions.map(({ term }) => term).join()

  async function setQuota(cores: number | null): Promise<void> {
    // Without a quota the nodes share the machine, and at full speed the starved ones would hold elections.
    clockFactor = cores === null ? Math.max(1, (1.5 * size) / availableParallelism()) : 1 / cores
    await measureAll()
    for (const group of groups) group.setQuota(cores)
  }

  await setQuota(null)
  const driver = createDriver(bank, settings)

  /** An account keeps the node to which its first deposit went. */
  async function openAccounts(): Promise<readonly string[]> {
    const ids = await driver.openAccounts(4 * settings.accounts)
    await driver.depositInAll(ids)
    return ids
  }
  const leaders = await openAccounts()
  ignoreLeaders()
  const accounts = { leaders, any: await openAccounts() }

  async function sample({ target, questionsPerCommand }: Load, durationMs: number): Promise<Sample> {
    const ids = accounts[target]
    const idAt = (number: number): string => ids[number % ids.length] ?? ''
    let refused = 0
    async function send(number: number): Promise<void> {
      const command = number / (questionsPerCommand + 1)
      try {
        await (Number.isInteger(command) ? driver.deposit(idAt(command)) : askBalance(idAt(number)))
      } catch (error) {
        if (!(error instanceof ResponseError) || error.status !== overloaded) throw error
        refused += 1
      }
    }
    const termsBefore = await terms()
    const before = await measureAll()
    const beganMs = performance.now()
    const { count } = await measure({ inFlight: inFlightPerNode * size, warmUpMs: 0, durationMs, send })
    await bank.readModelTotals?.()
    const seconds = (performance.now() - beganMs) / 1000
    const after = await measureAll()
    if ((await terms()) !== termsBefore)
      process.stderr.write(`A leadership moved during a sample of ${size} nodes, which lowers its rate.\n`)
    return { count: count - refused, refused, seconds, before, after }
  }

  return { size, setQuota, sample, verify: driver.verify }
}
