// An application with personal data and outside calls, and what an operator does to its databases, on virtual time.
import { createMemoryKeyDatabase } from '../../../src/features/erasure/index.ts'
import { createMemoryLogAdmin, type Databases } from '../../../src/features/log-admin/index.ts'
import { defineActivity, defineHandler, type GlynNode, type NodeOptions } from '../../../src/index.ts'
import type { World } from '../../support/virtual-cluster.ts'
import { keysStore, type VirtualDatabase } from '../../support/virtual-database.ts'
import { customer, tell } from '../erasure/customers.ts'

export const onDatabase = { engine: 'database' } as const

export function createApplication(world: World) {
  /** The idempotency keys of the calls so far. */
  const calls = { mail: [] as string[], charge: [] as string[] }
  const exits = new Map<string, Error>()
  const filter = { eventTypes: ['Visited'] }
  const handlers = [
    defineHandler({ name: 'mail', filter, handle: (_, call) => void calls.mail.push(call.idempotencyKey) }),
    defineActivity({
      name: 'charge',
      filter,
      handle: (_, call) => void calls.charge.push(call.idempotencyKey),
    }),
  ]
  return {
    calls,
    exits,
    async start(name: string, options: Partial<NodeOptions> = {}): Promise<GlynNode> {
      const onFatal = (error: Error): void => {
        exits.set(name, error)
        world.kill(name)
      }
      exits.delete(name)
      try {
        return await world.start(name, { aggregates: [customer], handlers, onFatal, ...options })
      } catch (error) {
        world.kill(name)
        throw error
      }
    },
  }
}

export const register = (node: GlynNode, id: string) => tell(node, id, 'Register', { name: `Name of ${id}` })
export const visit = (node: GlynNode, id: string, page = '/') => tell(node, id, 'Visit', { page })
export const customerOf = async (node: GlynNode, id: string) =>
  (await node.loadAggregate(customer, id, { timeoutMs: 60_000 })).state

/** Returns a function that restores the log's database as it is now, on a new timeline. */
export function backUpLog({ tables }: VirtualDatabase): () => void {
  const backup = structuredClone(tables)
  return () => {
    const currentServer = `${tables.currentServer}+`
    Object.assign(tables, structuredClone(backup), { currentServer })
  }
}

/** Returns a function that restores the key database as it is now. */
export function backUpKeys(database: VirtualDatabase): () => void {
  const tables = database.keyTables()
  const backup = structuredClone(tables)
  return () => {
    const epoch = `${tables.epoch}+`
    Object.assign(tables, structuredClone(backup), { epoch })
  }
}

let ids = 0

/** What `--store` and `--keys-store` open. With `keys: null`, the second flag is omitted. */
export const databasesOf = (
  world: World,
  { database = world.database, keys = keysStore }: { database?: VirtualDatabase; keys?: string | null } = {},
): Databases => ({
  admin: createMemoryLogAdmin(database.tables),
  keys: keys === null ? undefined : createMemoryKeyDatabase(world.database.keyTables(keys), keys),
  clock: world.clock,
  createId: () => `00000000-0000-7000-8000-${String(++ids).padStart(12, '0')}`,
})

export const logHas = ({ tables }: VirtualDatabase, text: string): boolean =>
  tables.partitions.some(({ log }) => log.some(({ payload }) => Buffer.from(payload).includes(text)))
