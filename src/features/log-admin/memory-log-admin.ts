// A LogAdmin on the tables of the memory adapter, for tests on virtual time.
import { isDeepStrictEqual } from 'node:util'
import { controllerPartition } from '../../core/partitions/partition-of.ts'
import { createMemoryLogStore, type MemoryLogTables } from '../../log-engine/memory/memory-log-store.ts'
import { decodeRecord } from '../../store/record-codec.ts'
import { changedMeanwhile, type LogAdmin, type LogPage, type NewCluster, notEmpty } from './log-admin.ts'

export function createMemoryLogAdmin(tables: MemoryLogTables): LogAdmin {
  const store = createMemoryLogStore(tables)

  function write({ settings, keyStore }: NewCluster, pages: Iterable<LogPage>): void {
    for (const { partition, entries } of pages) {
      const { log = [], note = null } = tables.partitions[partition] ?? {}
      log.push(...entries)
      tables.partitions[partition] = { log, note, term: entries.at(-1)?.term ?? 1, leader: null }
    }
    tables.cluster = { settings, keyStore, halt: null }
    tables.recordedServer = tables.currentServer
    tables.nodes.clear()
  }

  return {
    ...store,
    readAggregate: async ({ type, id }) =>
      tables.partitions
        .flatMap(({ log }) => log.filter(({ kind }) => kind === 'command'))
        .filter(({ payload }) => isDeepStrictEqual(decodeRecord(payload).aggregate, { type, id })),
    async reserve() {
      if (tables.cluster !== undefined) throw notEmpty(store.location)
      tables.partitions[controllerPartition] ??= { log: [], note: null, term: 0, leader: null }
    },
    async upload(cluster, pages) {
      if (tables.cluster !== undefined) throw notEmpty(store.location)
      write(cluster, [...pages()])
    },
    async adopt(adoption) {
      const { clusterId, partitions } = await store.confirm()
      if (!isDeepStrictEqual({ clusterId, partitions }, adoption.expected))
        throw changedMeanwhile(store.location)
      tables.partitions[controllerPartition]?.log.splice(0)
      write(adoption, adoption.pages)
    },
  }
}
