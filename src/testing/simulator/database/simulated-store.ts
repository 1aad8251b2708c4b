// The database of `engine: 'store'`: the nodes run the adapters for a Store, and each read and write travels on its own.
// Every write is also decoded into tables, from which the checks read as they do with `engine: 'database'`.
import { hasCode } from '../../../core/errors.ts'
import { replicaId } from '../../../core/partitions/replica-id.ts'
import {
  createRowKeyDatabase,
  type KeyChange,
  keyChangePrefix,
  type MemoryKeyTables,
  subjectKeyOf,
} from '../../../features/erasure/index.ts'
import { createRowLogAdmin, type Databases } from '../../../features/log-admin/index.ts'
import type { MemoryLogTables } from '../../../log-engine/memory/memory-log-store.ts'
import { type EntryJson, entryKey, entryOf, largeKey } from '../../../log-engine/rows/entry-rows.ts'
import { createRowLogStore } from '../../../log-engine/rows/row-log-store.ts'
import { rowsOf } from '../../../log-engine/rows/rows.ts'
import {
  clusterKey,
  type FenceJson,
  fenceKey,
  type Head,
  headPrefix,
  newHead,
  noteKey,
} from '../../../log-engine/rows/state-rows.ts'
import { sharedMemoryStore } from '../../../store/memory/shared-memory-store.ts'
import type { RowChange, Store } from '../../../store/row-store.ts'
import type { SimulationRun } from '../simulation-run.ts'
import type { Dice } from '../world/seeded-random.ts'
import type { DatabaseClient, SimulatedDatabase } from '../world/simulated-node.ts'
import type { LogWatch } from './log-watch.ts'
import type { SimulatedConnections } from './simulated-connections.ts'

/** How the nodes and an operator reach the tables. */
export interface DatabaseAdapters
  extends Pick<Databases, 'admin' | 'keys'>,
    Omit<SimulatedDatabase, 'timing'> {
  /** Called when the partition's log in the tables has been cut. */
  truncated(partition: number): Promise<void>
}

export function createSimulatedStore(
  { time, trace, violated }: SimulationRun,
  init: {
    readonly tables: MemoryLogTables
    readonly keyTables: MemoryKeyTables
    readonly connections: SimulatedConnections
    readonly watch: LogWatch
    readonly dice: Dice
  },
): DatabaseAdapters {
  const { tables, keyTables, watch } = init
  const memory = sharedMemoryStore()
  const texts = new Map<string, string | null>()
  const parse = <Value>(key: string): Value => JSON.parse(texts.get(key) ?? 'null')

  function decodeHead(partition: number, { term, leader, index, hash }: Head): void {
    const old = tables.partitions[partition]
    const log = old?.log ?? []
    if (term < (old?.term ?? 0))
      violated(`a write of term ${term} follows the takeover in term ${old?.term}`, { partition })
    while (log.length < index) {
      const key = entryKey(partition, log.length + 1)
      const json = parse<EntryJson>(key)
      log.push(entryOf(json.isLarge === true ? parse(largeKey(key)) : json))
    }
    if (Buffer.from(log.at(-1)?.hash ?? []).toString('base64') !== hash)
      violated(`a write of term ${term} replaces entry ${index}, or the entries after it`, { partition })
    tables.partitions[partition] = { term, leader, log, note: texts.get(noteKey(partition)) ?? null }
  }

  function decode({ key, value }: RowChange): void {
    const partition = Number(key.slice(key.lastIndexOf('/') + 1))
    const row = tables.partitions[partition]
    if (key.startsWith(headPrefix)) decodeHead(partition, parse(key))
    else if (key === noteKey(partition) && row !== undefined) row.note = value
    else if (key === clusterKey && value?.includes('"settings"')) tables.cluster = parse(key)
    else if (key.startsWith(keyChangePrefix)) {
      const { revision, key: added, forgotten } = parse<KeyChange>(key)
      if (added !== undefined) keyTables.keys.set(added.id, { key: subjectKeyOf(added), revision })
      if (forgotten !== undefined) keyTables.forgotten.set(forgotten, revision)
    }
  }

  async function write(changes: readonly RowChange[], client?: DatabaseClient): Promise<boolean> {
    if (!(await memory.write(changes))) return false
    for (const { key, value } of changes) texts.set(key, value)
    const decodeAll = async () => changes.forEach(decode)
    if (client === undefined) await decodeAll()
    else {
      const leader = replicaId({ peerId: client.peerId(), storageId: client.storageId })
      const partition = tables.partitions.findIndex((_, at) => changes.some(({ key }) => key === noteKey(at)))
      const fence = { ...parse<FenceJson>(fenceKey(partition)), partition }
      const observer = watch.observerOf(client.storageId)
      await (partition < 0
        ? observer.execute('commit', [leader], decodeAll)
        : observer.execute('saveNote', [fence], decodeAll))
    }
    return true
  }

  function connect(client: DatabaseClient) {
    const writeAs: Store['write'] = changes => write(changes, client)
    // A write of entries has a name of its own, so that a fault can block it.
    const link = init.connections.connect({ ...memory, write: writeAs, commit: writeAs }, client)
    async function writeOrRepeat(changes: readonly RowChange[]): Promise<boolean> {
      const send = changes.some(({ key }) => key.startsWith('log/')) ? link.commit : link.write
      try {
        return await send(changes)
      } catch (error) {
        if (!hasCode(error, 'UNAVAILABLE') || init.dice.chance(0.5)) throw error
        trace.record(`the driver of ${client.peerId()} repeats a write`)
        // The first attempt may have taken effect, so its error stands.
        return await send(changes).catch(() => Promise.reject(error))
      }
    }
    return rowsOf({ ...link, read: range => link.read(range), write: writeOrRepeat }, client.process.clock)
  }

  const direct = rowsOf({ ...memory, write: changes => write(changes) }, time)
  return {
    admin: createRowLogAdmin(direct),
    keys: createRowKeyDatabase(direct),
    openKeys: client => createRowKeyDatabase(connect(client)),
    openLog(client) {
      const store = createRowLogStore(connect(client))
      return {
        ...store,
        async commit(...args) {
          const advanced = await store.commit(...args)
          watch.observerOf(client.storageId).answered('commit', args, advanced)
          return advanced
        },
      }
    },
    async truncated(partition) {
      const { term = 0, leader = null, log = [] } = tables.partitions[partition] ?? {}
      const last = log.at(-1)
      if (last === undefined) return
      const { key, value } = newHead(tables.cluster?.settings.clusterId ?? '', partition, last)
      await write([{ key, value: JSON.stringify({ ...JSON.parse(value), term, leader }) }])
    },
  }
}
