// glyn-node as a system under test: over HTTP with a named access token, or through the library or a client.
import { cpSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { NodeApi } from '../../src/api/node-api.ts'
import { connect } from '../../src/client/connect.ts'
import type { ControlClient } from '../../src/client/control-client.ts'
import { partitionOf } from '../../src/core/partitions/partition-of.ts'
import {
  accepted,
  type ChildNode,
  clientOf,
  createConfig,
  partitions as defaultPartitions,
  eventually,
  ledAsWanted,
  settled,
  startChildNode,
} from '../nodes.ts'
import type { CleanUp } from '../settings.ts'
import type { Bank } from './driver.ts'
import { createHttpClient, type HttpClient, requestPerAccount } from './http-client.ts'

export interface HttpCluster {
  readonly nodes: readonly ChildNode[]
  /** The control socket of the first node. */
  readonly control: ControlClient
  /** The HTTP API of the first node. */
  readonly http: HttpClient
  /** Sends each command to the leader of its partition, with one plain HTTP request each. */
  readonly bank: Bank
  /** Asks for an account's balance, and checks whose it is. The accounts are spread evenly over the nodes. */
  askBalance(id: string): Promise<void>
  /** Makes later accounts send their commands to the nodes in turn, as a load balancer does. */
  ignoreLeaders(): void
  /** Makes the bank send its commands through `connect`, with the HTTP addresses of all nodes. */
  useClient(connectTo?: typeof connect): Promise<void>
}

export interface ClusterOptions {
  readonly nodes: number
  /** File names in `bench/sample/queries`. */
  readonly queries: readonly string[]
  readonly partitions?: number
  readonly onRing?: boolean
  /** The name of a group for all accounts. Only `useClient` finds its leader. */
  readonly group?: string
  readonly flags?: readonly string[]
  /** As for `startChildNode`. */
  readonly executable?: string
  readonly nodeFlags?: readonly string[]
}

const type = 'bank_account'
const replicas = 3
const catchUpTimeoutMs = 120_000

/** Reads the balance from the account's last stored event, because the state may come from memory. */
async function storedBalance(
  node: Pick<NodeApi, 'loadAggregate' | 'loadEvents'>,
  id: string,
): Promise<number> {
  const { sequence } = await node.loadAggregate(type, id)
  const [last] = await node.loadEvents(type, id, { fromSequence: sequence })
  if (last === undefined) throw new Error(`${id} has no stored events`)
  return (last.data as { readonly balance?: number }).balance ?? 0
}

export const libraryBank = (node: Pick<NodeApi, 'execute' | 'loadAggregate' | 'loadEvents'>): Bank => ({
  open: id => accepted(node, id, 'OpenAccount', {}),
  deposit: id => accepted(node, id, 'DepositMoney', { amount: 1 }),
  storedBalance: id => storedBalance(node, id),
})

/** Starts nodes as OS processes, and waits until every partition has its replicas and its preferred leader. */
export async function startHttpCluster(
  folder: string,
  cleanUp: CleanUp,
  {
    nodes: count,
    queries,
    partitions = defaultPartitions,
    flags = [],
    onRing = false,
    group,
    ...launch
  }: ClusterOptions,
): Promise<HttpCluster> {
  const config = createConfig(folder, group)
  for (const file of queries)
    cpSync(new URL(`../sample/queries/${file}`, import.meta.url), join(config, 'queries', file))
  const tokenFile = join(folder, 'admin.token')
  writeFileSync(tokenFile, crypto.randomUUID(), { mode: 0o600 })
  const options = {
    partitions,
    config,
    ...launch,
    flags: ['--http', '127.0.0.1:0', '--http-token-file', tokenFile, ...flags],
  }
  const first = await startChildNode(folder, 'node-1', cleanUp, options)
  const others = Array.from({ length: count - 1 }, (_, number) =>
    startChildNode(folder, `node-${number + 2}`, cleanUp, { ...options, bootstrap: first.addresses }),
  )
  const nodes = [first, ...(await Promise.all(others))]
  const control = clientOf(first, cleanUp)
  await settled(control, Math.min(count, replicas))
  if (onRing) {
    await control.changeSettings({ placement: 'ring' })
    await eventually('the ring', async () =>
      (await control.placement()).strategy === 'ring' ? null : 'it is not applied',
    )
  }
  await ledAsWanted(control)

  // `connect` needs the permission `status` to find the leaders.
  const may = [`execute ${type}/*`, 'query balance', 'status']
  const { token } = await control.tokens.create('bench', { may })
  const clients = nodes.map(node => {
    if (node.http === null) throw new Error('a node did not report its HTTP address')
    const client = createHttpClient(node.http, { authorization: `Bearer ${token}` })
    cleanUp(() => client.close())
    return client
  })
  const clientAt = (index: number): HttpClient => {
    const client = clients[index]
    if (client === undefined) throw new Error('a partition has no leader among the nodes')
    return client
  }
  const leaders = new Map((await control.status()).partitions.map(({ id, leader }) => [id, leader]))
  let route = (id: string): HttpClient => {
    const leader = leaders.get(partitionOf({ type, id }, partitions))
    return clientAt(nodes.findIndex(({ peerId }) => peerId === leader))
  }
  const pathOf = (id: string): string => `/v1/aggregates/${type}/${id}/commands`
  const controls = nodes.map(node => clientOf(node, cleanUp))

  const bank: Bank = {
    get pids() {
      return nodes.map(node => node.pid())
    },
    open: id => route(id).call(pathOf(id), { command: 'OpenAccount' }),
    deposit: requestPerAccount(id => [
      route(id),
      pathOf(id),
      { command: 'DepositMoney', data: { amount: 1 } },
    ]),
    storedBalance: id => storedBalance(control, id),
    async readModelTotals() {
      if (!queries.includes('balance.ts')) return []
      const options = { after: await control.heads(), timeoutMs: catchUpTimeoutMs }
      const totals = await Promise.all(controls.map(one => one.query('balance', 'total', {}, options)))
      return totals.map(total => (total as { readonly amount: number }).amount)
    },
  }

  let asked = 0
  const ask = requestPerAccount(id => [clientAt(asked++ % count), `/v1/queries/balance/get?id=${id}`])

  return {
    nodes,
    control,
    http: clientAt(0),
    bank,
    async askBalance(id) {
      const answer = await ask(id)
      if (!answer.includes(`"id":"${id}"`))
        throw new Error(`the balance of ${id} was answered with ${answer}`)
    },
    async useClient(connectTo = connect) {
      const client = await connectTo(
        nodes.flatMap(({ http }) => http ?? []),
        { token },
      )
      cleanUp(() => client.close())
      const { open, deposit } = libraryBank(client)
      Object.assign(bank, { open, deposit })
    },
    ignoreLeaders() {
      let next = 0
      route = () => clientAt(next++ % count)
    },
  }
}
