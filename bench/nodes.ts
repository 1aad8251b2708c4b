// Starts nodes for the bench, either embedded in this process or as OS processes of the executable.
import { type ChildProcess, spawn } from 'node:child_process'
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { get, type IncomingMessage } from 'node:http'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import type { NodeApi, NodeStatus } from '../src/api/node-api.ts'
import { type ControlClient, createControlClient } from '../src/client/control-client.ts'
import { silentLog } from '../src/core/log.ts'
import { controllerPartition, partitionOf } from '../src/core/partitions/partition-of.ts'
import { createNode } from '../src/node/create-node.ts'
import type { NodeOptions } from '../src/options/node-options.ts'
import { executable } from '../test/support/executable.ts'
import { tokenVariables } from '../test/support/http-token.ts'
import { endProcess } from './server.ts'
import { accountId, type CleanUp } from './settings.ts'

const aggregates = fileURLToPath(new URL('sample/aggregates', import.meta.url))
const names = { topic: 'bench_events', scope: 'bench' }
export const partitions = 32
/** The first start of a node with 800 new files takes minutes. */
const readyTimeoutMs = 600_000
const settleTimeoutMs = 120_000
const accountType = 'bank_account'

/** Creates a config directory with the bank account and no queries. With `group`, all accounts form that group. */
export function createConfig(folder: string, group?: string): string {
  const config = join(folder, 'config')
  mkdirSync(config, { recursive: true })
  cpSync(aggregates, join(config, 'aggregates'), { recursive: true })
  const account = join(config, 'aggregates/bank-account.ts')
  const source = readFileSync(account, 'utf8')
  const grouped = group === undefined ? '' : `grouped: '${group}',`
  writeFileSync(account, source.replace('defineAggregate({', `$&${grouped}`))
  return config
}

export async function startLibraryNode(
  folder: string,
  cleanUp: CleanUp,
  options: Partial<
    Pick<
      NodeOptions,
      'bootstrap' | 'role' | 'store' | 'control' | 'codeTimeoutMs' | 'partitions' | 'configDirectory'
    >
  > = {},
): Promise<NodeApi> {
  const node = await createNode({
    ...names,
    dataDirectory: join(folder, 'library-node'),
    configDirectory: createConfig(folder),
    listen: ['/ip4/127.0.0.1/tcp/0'],
    bootstrap: [],
    partitions,
    role: 'full',
    mdns: false,
    log: silentLog,
    signal: AbortSignal.timeout(readyTimeoutMs),
    ...options,
  })
  cleanUp(() => node.close())
  return node
}

export interface ChildNode {
  readonly peerId: string
  readonly addresses: readonly string[]
  /** The path of its control socket. */
  readonly control: string
  /** The URL of its HTTP API, if it was started with `--http`. */
  readonly http: string | null
  /** The id of its OS process. */
  pid(): number | undefined
  status(): Promise<NodeStatus>
  /** Resolves when the node has exited, or at once for SIGSTOP and SIGCONT. */
  signal(signal: 'SIGKILL' | 'SIGTERM' | 'SIGSTOP' | 'SIGCONT'): Promise<void>
  restart(): Promise<void>
}

/** Starts a node as an OS process, which is killed when the part ends. */
export async function startChildNode(
  folder: string,
  name: string,
  cleanUp: CleanUp,
  options: {
    readonly bootstrap?: readonly string[]
    readonly partitions?: number
    readonly config?: string
    /** Further flags of `glyn-node start`. */
    readonly flags?: readonly string[]
    /** The path of `bin/glyn-node.js`. Defaults to that of the package under test. */
    readonly executable?: string | undefined
    /** Flags of Node.js. */
    readonly nodeFlags?: readonly string[]
    /** Further environment variables. */
    readonly environment?: NodeJS.ProcessEnv
  } = {},
): Promise<ChildNode> {
  const { bootstrap = [], config = createConfig(folder), flags = [] } = options
  const launch = () =>
    launchNode(
      [...(options.nodeFlags ?? []), options.executable ?? executable],
      { ...process.env, ...tokenVariables, ...options.environment },
      [
        ...(flags.includes('--topic') ? [] : ['--topic', names.topic, '--scope', names.scope]),
        ...['--partitions', `${options.partitions ?? partitions}`],
        ...['--config', config, '--data-dir', join(folder, name), '--name', name, '--log-level', 'error'],
        ...bootstrap.flatMap(address => ['--bootstrap', address]),
        ...flags,
      ],
    )
  let { child, ready } = await launch()
  cleanUp(() => endProcess(child, 'SIGKILL'))
  return {
    peerId: ready.peerId,
    addresses: ready.addresses,
    control: ready.control,
    http: ready.http,
    pid: () => child.pid,
    async status() {
      const client = createControlClient({ socketPath: ready.control })
      try {
        return await client.status()
      } finally {
        await client.close()
      }
    },
    async signal(signal) {
      if (signal === 'SIGSTOP' || signal === 'SIGCONT') child.kill(signal)
      else await endProcess(child, signal)
    },
    async restart() {
      ;({ child, ready } = await launch())
    },
  }
}

interface ReadyLine {
  readonly peerId: string
  /** The path of its control socket. */
  readonly control: string
  readonly addresses: readonly string[]
  readonly http: string | null
}

function launchNode(
  program: readonly string[],
  env: NodeJS.ProcessEnv,
  options: readonly string[],
): Promise<{ readonly child: ChildProcess; readonly ready: ReadyLine }> {
  const child = spawn(process.execPath, [...program, 'start', '--json', ...options], {
    stdio: ['ignore', 'pipe', 'inherit'],
    env,
  })
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => {
      child.kill('SIGKILL')
      reject(new Error(`a node was not ready in ${readyTimeoutMs} ms: glyn-node start ${options.join(' ')}`))
    }, readyTimeoutMs)
    child.once('error', reject)
    child.once('exit', (code, signal) => {
      clearTimeout(timer)
      reject(new Error(`a node exited with ${code ?? signal} before it was ready`))
    })
    createInterface({ input: child.stdout }).once('line', line => {
      clearTimeout(timer)
      resolve({ child, ready: JSON.parse(line) as ReadyLine })
    })
  })
}

export function clientOf(node: ChildNode, cleanUp: CleanUp): ControlClient {
  const client = createControlClient({ socketPath: node.control })
  cleanUp(() => client.close())
  return client
}

interface Usage {
  readonly cpuSeconds: number
  readonly memoryBytes: number
}

/** Sums the CPU time and the resident memory of the nodes. */
export async function usageOf(nodes: readonly ChildNode[]): Promise<Usage> {
  const all = await Promise.all(nodes.map(({ control }) => processOf(control)))
  return {
    cpuSeconds: all.reduce((sum, one) => sum + one.cpuSeconds, 0),
    memoryBytes: all.reduce((sum, one) => sum + one.memoryBytes, 0),
  }
}

/** Reads the usage of a node from its metrics. */
export async function processOf(control: string): Promise<Usage> {
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    get({ socketPath: control, path: '/metrics', agent: false }, resolve).on('error', reject)
  })
  const metrics = await text(response)
  const read = (name: string): number => {
    const found = new RegExp(`^${name} (\\S+)$`, 'm').exec(metrics)
    if (found === null) throw new Error(`/metrics has no ${name}`)
    return Number(found[1])
  }
  return {
    cpuSeconds: read('process_cpu_seconds_total'),
    memoryBytes: read('process_resident_memory_bytes'),
  }
}

/** Waits until every partition has its voters and a leader, all of them are reachable, and `status` reports no problem. */
export async function settled(node: Pick<NodeApi, 'status'>, voters: number): Promise<void> {
  await eventually(`${voters} voters and a leader in every partition`, async () => {
    const { node: self, partitions: all, members, problems } = await node.status()
    const present = new Set(members.filter(member => member.reachable).map(({ peerId }) => peerId))
    present.add(self.peerId)
    const waiting = all.filter(
      ({ id, leader, voters: found }) =>
        leader === null ||
        !present.has(leader) ||
        // The controller has up to five voters.
        (id === controllerPartition ? found.length < voters : found.length !== voters) ||
        !found.every(voter => present.has(voter)),
    )
    return waiting.length === 0 && problems.length === 0
      ? null
      : `${waiting.length} partitions are not ready (${waiting[0] === undefined ? '' : JSON.stringify(waiting[0])}); ${problems.join('; ')}`
  })
}

/** Waits until every partition is led by the node that is preferred for it. */
export async function ledAsWanted(node: Pick<NodeApi, 'placement'>): Promise<void> {
  await eventually('every partition led by its preferred node', async () => {
    const { asWanted, nodes } = await node.placement()
    return asWanted ? null : nodes.map(one => `${one.leads} of ${one.wantedLeads}`).join(', ')
  })
}

/** Polls until `missing` resolves with null. Otherwise `missing` describes the current state, for the error message. */
export async function eventually(
  what: string,
  missing: () => Promise<string | null>,
  timeoutMs = settleTimeoutMs,
): Promise<void> {
  const deadline = performance.now() + timeoutMs
  for (;;) {
    const polledMs = performance.now()
    const found = await missing()
    if (found === null) return
    if (performance.now() > deadline)
      throw new Error(`timed out after ${timeoutMs} ms waiting for ${what}: ${found}`)
    // The status of many partitions is expensive, and polling must not slow down the work that it waits for.
    await new Promise(resolve => setTimeout(resolve, Math.max(100, performance.now() - polledMs)))
  }
}

/** A node, or a client of one. */
type Sender = Pick<NodeApi, 'execute'>

export async function openAccounts(node: Sender, accounts: number, idOf = accountId): Promise<void> {
  await Promise.all(
    Array.from({ length: accounts }, (_, number) => accepted(node, idOf(number), 'OpenAccount', {})),
  )
}

/** Executes a command of a bank account, and throws if it is rejected. */
export async function accepted(node: Sender, id: string, type: string, data: unknown): Promise<void> {
  const outcome = await node.execute(accountType, id, { type, data }, { timeoutMs: 30_000 })
  if (outcome.type === 'rejected') throw new Error(`${type} for ${id} was rejected: ${outcome.message}`)
}

export const partitionOfAccount = (id: string): number => partitionOf({ type: accountType, id }, partitions)
