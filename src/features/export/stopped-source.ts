// Reads events from the data directory of a stopped node. The directory shows entries as committed only up to its
// commit index; only the cluster knows about later ones.
import { join } from 'node:path'
import { foldController } from '../../cluster/controller/fold-controller.ts'
import { readClusterSettings, refuseSharedStore } from '../../cluster/node-settings.ts'
import { GlynError, hasCode } from '../../core/errors.ts'
import { type StoredEvent, toStoredEvents } from '../../core/events/record.ts'
import { identifyHistory } from '../../core/history/history-identity.ts'
import { crossRegrouping, type RegroupedSettings } from '../../core/history/regrouping.ts'
import { formatToken, parseToken } from '../../core/history/token.ts'
import { issuedTag } from '../../core/history/token-history.ts'
import { controllerPartition } from '../../core/partitions/partition-of.ts'
import { replicaId } from '../../core/partitions/replica-id.ts'
import { peerIdSetting } from '../../platform/data-directory.ts'
import { refuseHalfRestored } from '../../platform/restoring.ts'
import { emptyConfiguration } from '../../raft/configuration.ts'
import { droppedPartitionsIn } from '../../replication/dropped-logs.ts'
import { openRow } from '../../store/event-cipher.ts'
import { toExactEnvelope } from '../../store/event-envelope.ts'
import type { EventPage } from '../../store/event-page.ts'
import { findChainBreak } from '../../store/hash-chain.ts'
import type { MergeRange } from '../../store/partition-merge.ts'
import { decodeRecord } from '../../store/record-codec.ts'
import { hasKeyFiles } from '../../store/sqlite/keys/key-files.ts'
import { openSqliteKeyReader, type SqliteKeyReader } from '../../store/sqlite/keys/sqlite-key-reader.ts'
import { openStoppedStore, type StoppedStore } from '../../store/sqlite/reader/open-stopped-store.ts'
import type { RecoveredPartition } from '../../store/store.ts'
import { hashAt } from '../../store/verify-log.ts'
import type { EventSource } from './event-source.ts'
import { mergedRows } from './merged-rows.ts'

/** The number of bytes of entries that are read at a time. Larger pages outlive garbage collections, and nearly double the peak memory. */
const pageBytes = 32 * 1024

/**
 * Throws ENTITY_NOT_FOUND for a directory without a database or a cluster, ALREADY_RUNNING, and INVALID_ARGUMENT if
 * some partitions are stored only on other nodes. Reading can throw STORE_CORRUPT and KEY_UNAVAILABLE.
 */
export function openStoppedSource(directory: string): EventSource & { store: StoppedStore; close(): void } {
  refuseHalfRestored(directory)
  const store = openStoppedStore(join(directory, 'glyn.db'))
  let keys: SqliteKeyReader | undefined
  const close = (): void => {
    keys?.close()
    store.close()
  }
  try {
    if (hasKeyFiles(directory)) keys = openSqliteKeyReader(directory)
    const settings = readClusterSettings(store)
    refuseSharedStore(directory, settings)
    if (settings === undefined)
      throw new GlynError('ENTITY_NOT_FOUND', `${directory} belongs to no cluster yet: it has no events`)
    const replicas = new Map(store.recover().map(recovered => [recovered.partition, recovered]))
    const partitions = Array.from({ length: settings.partitions }, (_, index) => index + 1)
    const givenUp = droppedPartitionsIn(store)
    const missing = partitions.filter(
      partition => (replicas.get(partition)?.lastIndex ?? 0) === 0 || givenUp.includes(partition),
    )
    if (missing.length > 0) {
      const text = `${directory} holds no replica of partition ${missing.join(', ')}. Export from a running node, which also reads the replicas of other nodes`
      throw new GlynError('INVALID_ARGUMENT', text, { details: { missing } })
    }
    const open = openerOf(keys)
    const self = replicaId({ peerId: store.settings().get(peerIdSetting) ?? '', storageId: store.storageId })
    const ends = new Map([...replicas].map(([partition, replica]) => [partition, committedOf(replica, self)]))
    const uncertain = partitions.filter(
      partition => (replicas.get(partition)?.lastIndex ?? 0) > (ends.get(partition) ?? 0),
    )
    const controllerIndex = replicas.get(controllerPartition)?.lastIndex ?? 0
    const controller = foldController(store.log(controllerPartition), controllerIndex).state
    const heads = new Map(partitions.map(partition => [partition, ends.get(partition) ?? 0]))
    const identity = identifyHistory(controller.settings ?? settings)
    const { regrouped }: RegroupedSettings = settings
    return {
      history: settings.clusterId,
      identity,
      tag: issuedTag(controller),
      translate: async reader =>
        formatToken(crossRegrouping(reader, identity, regrouped) ?? parseToken(reader.from)),
      cluster: settings.clusterId,
      scope: settings.scope,
      partitions: settings.partitions,
      heads,
      isCausal: true,
      async *events(options) {
        const rows = mergedRows({ heads, read: range => readVerified(store, range) }, options)
        for await (const row of rows) yield toExactEnvelope(open(row))
      },
      async loadEvents({ aggregate, position: { partition } }, range) {
        const rows = store.readAggregate(aggregate, {
          ...range,
          partition,
          throughIndex: heads.get(partition) ?? 0,
        })
        return rows.map(row => toExactEnvelope(open(row)))
      },
      remarks: () =>
        uncertain.length === 0
          ? []
          : [
              `partition ${uncertain.join(', ')}: the last entries here are not known to be committed, and were ` +
                'omitted. For a complete export, start the nodes and export from one of them',
            ],
      store,
      close,
    }
  } catch (error) {
    close()
    throw error
  }
}

/** A sole voter's entries are all committed. Any other replica can rely only on its stored commit index. */
function committedOf({ configurations, lastIndex, hardState }: RecoveredPartition, self: string): number {
  const { voters } = configurations.at(-1)?.configuration ?? emptyConfiguration
  return voters.length === 1 && voters[0] === self ? lastIndex : hardState.commit
}

/** Decrypts events as a running node does for its readers, but cannot ask other nodes for missing keys. */
function openerOf(keys: SqliteKeyReader | undefined): (row: StoredEvent) => StoredEvent {
  const here = { find: (id: string) => keys?.find(id) }
  return row => {
    try {
      return openRow(here, row)
    } catch (error) {
      if (!hasCode(error, 'KEY_UNAVAILABLE')) throw error
      const text = `${error.message}. Start the node and export from it, so that it can fetch keys from other nodes, or restore keys.db and keys.bin`
      throw new GlynError('KEY_UNAVAILABLE', text, { cause: error, details: error.details })
    }
  }
}

/** Reads a page and verifies its hash chain. The hash of the entry before the range is trusted. */
function readVerified(store: StoppedStore, { partition, afterIndex, throughIndex }: MergeRange): EventPage {
  const log = store.log(partition)
  const entries = log.entries(afterIndex + 1, throughIndex, pageBytes)
  if (entries.length === 0) throw corrupt(afterIndex + 1, 'it is missing')
  const hash = hashAt(log, afterIndex)
  if (hash === undefined) throw corrupt(afterIndex, 'it is missing')
  const broken = findChainBreak({ index: afterIndex, hash }, entries)
  if (broken !== null) throw corrupt(broken.index, broken.reason)
  const events = entries.flatMap(({ kind, index, payload }) =>
    kind === 'command' ? toStoredEvents(decodeRecord(payload), { partition, index }) : [],
  )
  return { events, throughIndex: afterIndex + entries.length }

  function corrupt(index: number, why: string): GlynError {
    const text = `store ${store.location}: partition ${partition}, index ${index}: ${why}. Export from another node`
    return new GlynError('STORE_CORRUPT', text, { details: { partition, index } })
  }
}
