// NATS JetStream as a system under test, with `sync_interval: always`, on one node and on three. Each event is
// published on condition that it follows the last event of its account. NATS runs no logic and keeps no read model.
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { jetstream, jetstreamManager } from '@nats-io/jetstream'
import { connect, type NatsConnection } from '@nats-io/transport-node'
import { freePort } from '../../test/support/postgres-server.ts'
import { type Bank, measureBank, type Sample } from '../load/driver.ts'
import { eventually } from '../nodes.ts'
import { labels } from '../report/labels.ts'
import { createScope, noteSoftware } from '../run-part.ts'
import { startServer } from '../server.ts'
import type { BenchSettings, CleanUp } from '../settings.ts'

/**
 * One stream is fastest for a single command, and several streams are faster under load, because they sync in parallel.
 * On three nodes, 32 streams were slower than four. Each figure is that of the better layout.
 */
const clusters = [
  { label: labels.nats, replicas: 1, layouts: [1, 32] },
  { label: labels.natsCluster, replicas: 3, layouts: [1, 4] },
]
const timeout = 30_000

interface Server {
  readonly name: string
  /** The address for clients. */
  readonly listen: string
  readonly pid: number | undefined
}

async function startServers(folder: string, count: number, cleanUp: CleanUp): Promise<Server[]> {
  const address = async (): Promise<string> => `127.0.0.1:${await freePort()}`
  const servers = []
  for (let number = 1; number <= count; number += 1)
    servers.push({ name: `node-${number}`, listen: await address(), http: await address(), route: await address() })
  const routes = servers.map(({ route }) => `nats://${route}`)
  mkdirSync(folder)
  const started: Server[] = []
  for (const { name, listen, http, route } of servers) {
    const file = join(folder, `${name}.json`)
    const config = {
      server_name: name,
      listen,
      http,
      jetstream: { store_dir: join(folder, name), sync_interval: 'always' },
      ...(count === 1 ? {} : { cluster: { name: 'bench', listen: route, routes } }),
    }
    writeFileSync(file, JSON.stringify(config, null, 2))
    const probe = async (): Promise<void> => {
      const response = await fetch(`http://${http}/varz`, { signal: AbortSignal.timeout(timeout) })
      const facts = (await response.json()) as { version: string; jetstream: { config?: { sync_always?: boolean } } }
      if (facts.jetstream.config?.sync_always !== true) throw new Error('the server does not sync every write')
      // The monitoring port opens before that of the clients.
      await (await connect({ servers: listen, reconnect: false })).close()
      noteSoftware(`NATS ${facts.version}`)
    }
    started.push({ name, listen, pid: await startServer('nats-server', { args: ['--config', file], probe, cleanUp }) })
  }
  return started
}

export async function startBank(folder: string, replicas: number, streams: number, cleanUp: CleanUp): Promise<Bank> {
  const servers = await startServers(folder, replicas, cleanUp)
  const connections = new Map<string | undefined, NatsConnection>()
  for (const { name, listen } of servers) {
    const connection = await connect({ servers: listen, reconnect: false })
    cleanUp(() => connection.close())
    connections.set(name, connection)
  }
  const manager = await jetstreamManager(connections.get('node-1'), { checkAPI: false, timeout: 2000 })
  // Each stream is written through the connection to its leader, as each partition of glyn-node is.
  const writers: ReturnType<typeof jetstream>[] = []
  for (let number = 0; number < streams; number += 1) {
    const stream = { name: `bank-${number}`, subjects: [`bank.${number}.*`], num_replicas: replicas }
    // A new cluster refuses streams until it has elected its metadata leader.
    await eventually(`a leader of the stream ${stream.name}`, () =>
      manager.streams.add(stream).then(({ cluster }) => {
        const connection = connections.get(replicas === 1 ? 'node-1' : cluster?.leader)
        if (connection === undefined) return 'it has none'
        writers.push(jetstream(connection, { timeout }))
        return null
      }, String),
    )
  }

  const accounts = new Map<string, { stream: number; lastSequence: number; balance: number }>()
  const accountOf = (id: string) => {
    const account = accounts.get(id)
    if (account === undefined) throw new Error(`${id} is not open`)
    return account
  }
  async function append(id: string, type: string, amount: number): Promise<void> {
    const account = accountOf(id)
    account.balance += amount
    const event = JSON.stringify({ type, data: { amount, balance: account.balance } })
    const expect = { lastSubjectSequence: account.lastSequence }
    const { seq } = await writers[account.stream].publish(`bank.${account.stream}.${id}`, event, { expect })
    account.lastSequence = seq
  }
  return {
    pids: servers.map(({ pid }) => pid),
    open(id) {
      accounts.set(id, { stream: accounts.size % streams, lastSequence: 0, balance: 0 })
      return append(id, 'AccountOpened', 0)
    },
    deposit: id => append(id, 'CustomerDepositedCash', 1),
    async storedBalance(id) {
      const { stream } = accountOf(id)
      const subject = `bank.${stream}.${id}`
      const { state } = await manager.streams.info(`bank-${stream}`, { subjects_filter: subject })
      // The first message opened the account.
      return (state.subjects?.[subject] ?? 0) - 1
    },
  }
}

/** Resolves with the samples of each cluster, by its label. `only` is the label of one cluster. */
export async function measureNats(settings: BenchSettings, cleanUp: CleanUp, only?: string): Promise<Map<string, Sample[]>> {
  const samples = new Map<string, Sample[]>()
  for (const { label, replicas, layouts } of clusters) {
    if (label !== (only ?? label)) continue
    const best = new Map<number, Sample>()
    for (const streams of layouts) {
      const scope = createScope(cleanUp)
      const bank = await startBank(join(settings.folder, `${replicas}-${streams}`), replicas, streams, scope.cleanUp)
      // The server is compiled ahead of time, so only the client has to warm up.
      for (const sample of await measureBank(bank, { ...settings, compileMs: settings.compileMs / 3 })) {
        if (sample.perSecond > (best.get(sample.inFlight)?.perSecond ?? 0)) best.set(sample.inFlight, sample)
      }
      await scope.end()
    }
    samples.set(label, [...best.values()])
  }
  return samples
}
