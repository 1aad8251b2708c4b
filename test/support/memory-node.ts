// One complete node in memory, built by `startNode`, for tests of the HTTP server, the clients and the CLI.
// It runs on the real clock, because its callers use real sockets. A single voter needs no election, so no result depends on timing.

import type { Test } from 'tap'
import type { ExecuteOptions, NodeApi, NodeStatus } from '../../src/api/node-api.ts'
import type { AnyAggregate } from '../../src/core/aggregate/aggregate.ts'
import type { Command } from '../../src/core/aggregate/command.ts'
import type { DomainEvent } from '../../src/core/events/event.ts'
import { createMemoryNetwork, type MemoryNetwork } from '../../src/mesh/memory/memory-mesh.ts'
import { type NodePorts, systemPorts } from '../../src/node/node-ports.ts'
import { startNode } from '../../src/node/start-node.ts'
import type { NodeOptions } from '../../src/options/node-options.ts'
import type { DataDirectory } from '../../src/platform/data-directory.ts'
import { systemClock } from '../../src/platform/system-clock.ts'
import { defineQuery } from '../../src/readers/query/define-query.ts'
import { createMemoryKeyStore } from '../../src/store/memory/memory-key-store.ts'
import { createMemoryStore } from '../../src/store/memory/memory-store.ts'
import { seededRandom } from '../../src/testing/simulator/world/seeded-random.ts'
import { eventually } from './eventually.ts'

/** Rejects a command that would take the total above 1000. `AddTwice` emits two events in one entry. */
export const cappedCounter: AnyAggregate = {
  type: 'counter',
  emptyState: { total: 0 },
  commands: { Add: undefined, AddTwice: undefined },
  handle(state: { total: number }, command: Command<string, { by: number }>) {
    if (state.total + command.data.by > 1000) {
      return { rejected: true, code: 'too_much', message: 'at most 1000', details: { total: state.total } }
    }
    const event = { type: 'Added', data: { by: command.data.by } }
    return command.type === 'Add' ? event : [event, event]
  },
  apply: (state: { total: number }, event: DomainEvent<string, { by: number }>) => ({
    total: state.total + event.data.by,
  }),
}

/** Counts the events of each aggregate. It accepts every message, and `echo` returns its parameters. */
const sum = defineQuery({
  name: 'sum',
  init: db =>
    void db.exec('create table if not exists counts (id text primary key, events integer not null)'),
  handle(id, events, { db }) {
    const upsert =
      'insert into counts values (?, ?) on conflict do update set events = events + excluded.events'
    db.prepare(upsert).run(id, events.length)
  },
  onMessage() {},
  answer: {
    all: db => db.prepare('select * from counts order by id').all(),
    none: () => null,
    echo: (_, parameters) => parameters,
  },
})

const defaults = {
  topic: 'events',
  name: 'test',
  dataDirectory: null,
  partitions: 4,
  aggregates: [cappedCounter],
  queries: [sum],
}

type BeforeCommand = (command: Command, options: ExecuteOptions) => Promise<void> | void

/** A test can also assign any method, to replace its result. */
export interface ObservedNode extends NodeApi {
  /** The commands that the node was asked to execute, in order. */
  readonly executed: readonly { key: string; command: Command; options: ExecuteOptions }[]
  /** Sets a function that is awaited before each command, so that a test can hold or fail the command. */
  before(hook: BeforeCommand): void
}

export interface MemoryNode extends ObservedNode {
  /** Starts another member. It holds no replicas, so the first node remains the only voter. */
  addMember(peerId: string, name: string): Promise<NodeApi>
}

/** Starts a node, waits until it is ready, and closes it when the test ends. */
export async function startMemoryNode(
  t: Test,
  { peerId = '12D3KooWTest', ...options }: Partial<NodeOptions> & { readonly peerId?: string } = {},
): Promise<MemoryNode> {
  const network = createMemoryNetwork({ clock: systemClock })
  async function start(id: string, own: Partial<NodeOptions> = {}): Promise<NodeApi> {
    const all = { ...defaults, ...options, ...own }
    const node = await startNode(all, {}, memoryPorts(network, id))
    t.teardown(() => node.close())
    await eventually(() => node.readiness().isReady, `${id} is ready`)
    return node
  }
  const node = await start(peerId)
  return Object.assign(observeCommands(node), {
    addMember: (id: string, name: string) => start(id, { name, role: 'query', bootstrap: node.addresses() }),
  })
}

/** Returns another view of the node, with its own record of commands and its own hook. */
export function observeCommands(node: NodeApi): ObservedNode {
  const { execute, executeNext } = node
  if (executeNext === undefined) throw new Error('observeCommands needs a node, not a client')
  const executed: ObservedNode['executed'][number][] = []
  let hook: BeforeCommand = () => {}
  async function observe(
    ...[type, id, command, options = {}]: Parameters<NodeApi['execute']>
  ): Promise<void> {
    executed.push({ key: `${type}/${id}`, command, options })
    await hook(command, options)
  }
  return {
    ...node,
    executed,
    before(next) {
      hook = next
    },
    execute: (...call) => observe(...call).then(() => execute(...call)),
    executeNext: (previous, ...call) => observe(...call).then(() => executeNext(previous, ...call)),
  }
}

/** Makes the node report a status that one node in memory cannot have. */
export function changeStatus(node: NodeApi, change: (status: NodeStatus) => Partial<NodeStatus>): void {
  const { status } = node
  node.status = async options => {
    const real = await status(options)
    return { ...real, ...change(real) }
  }
}

/** Returns a list that receives the arguments of each later call of the method. The calls still take effect. */
export function recordCalls(
  node: NodeApi,
  name: 'publish' | 'subscribers' | 'forget' | 'close',
): unknown[][] {
  const calls: unknown[][] = []
  const method = node[name]
  Reflect.set(node, name, (...parameters: unknown[]) => {
    calls.push(parameters)
    return Reflect.apply(method, node, parameters)
  })
  return calls
}

function memoryPorts(network: MemoryNetwork, peerId: string): NodePorts {
  return {
    ...systemPorts,
    random: seededRandom(1),
    async openDirectory() {
      // Only the libp2p mesh needs the private key.
      const identity = { peerId } as DataDirectory['identity']
      const store = createMemoryStore()
      const files = { path: null, databasePath: null, keep: async () => {}, close: () => store.close() }
      return { ...files, identity, store, keys: createMemoryKeyStore() }
    },
    parseContactAddress: address => address,
    async startMesh({ options }) {
      const mesh = network.createMesh({ peerId, scope: options.scope })
      await mesh.start()
      return mesh
    },
  }
}
