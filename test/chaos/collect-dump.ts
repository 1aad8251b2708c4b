// Reads what the nodes hold: over their control sockets while they live, from their disks once they have stopped.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import Sqlite from 'better-sqlite3'
import { isSystemType, type Removed, removedEventType } from '../../src/core/aggregate/system-types.ts'
import type { StoredEvent } from '../../src/core/events/record.ts'
import { silentLog } from '../../src/core/log.ts'
import { createBlockFetch } from '../../src/features/archive/offload/fetch-blocks.ts'
import { systemClock } from '../../src/platform/system-clock.ts'
import { isKnownHash } from '../../src/raft/entry.ts'
import { readWithFetch } from '../../src/store/read-with-fetch.ts'
import { openSqliteStore } from '../../src/store/sqlite/sqlite-store.ts'
import type { LocalStore } from '../../src/store/store.ts'
import { verifyLog } from '../../src/store/verify-log.ts'
import type { ChaosArchive } from './chaos-archive.ts'
import type { ChaosNode } from './chaos-node.ts'
import type { Cluster } from './cluster.ts'
import type { DumpedEvent, DumpedPartition, NodeDump, ParcelEvent, ParcelsOfNode, SeenEvent } from './dump.ts'
import { parcelType } from './parcels.ts'

const feedMsMax = 120_000
const pageEvents = 5000
const readBytesMax = 1024 * 1024

export type LiveDump = Pick<NodeDump, 'feed' | 'answers'> & {
  readonly parcels: Pick<ParcelsOfNode, 'feed' | 'rows' | 'rebuiltRows'>
}

/** What a running node streams from the start, and what its queries answer. */
export async function collectLive(
  node: ChaosNode,
  { accounts, until }: { readonly accounts: readonly string[]; readonly until: Cluster['until'] },
): Promise<LiveDump> {
  const { client } = node
  const feed: SeenEvent[] = []
  const parcels: ParcelEvent[] = []
  const signal = AbortSignal.timeout(feedMsMax)
  for await (const event of client.subscribe({ from: 'start', until: 'now', signal })) {
    const { aggregate, sequence, position, type, commandId } = event
    const isDeletion = type === removedEventType && (event.data as Removed).reason === undefined
    if (aggregate.type === parcelType)
      parcels.push({ id: aggregate.id, sequence, type, commandId, isDeletion })
    else feed.push({ ...position, aggregate: aggregate.id, sequence })
  }
  if (signal.aborted) throw new Error(`${node.name} did not stream its history in ${feedMsMax} ms`)
  const answers: Record<string, number | null> = {}
  for (const id of accounts) {
    const row = (await client.query('balance', 'get', { id })) as { amount: number } | null
    answers[id] = row?.amount ?? null
  }
  const askParcels = async (): Promise<Record<string, number>> => {
    const all = (await client.query('parcels', 'all', {})) as readonly { id: string; events: number }[]
    return Object.fromEntries(all.map(({ id, events }) => [id, events]))
  }
  const rows = await askParcels()
  await client.queries.rebuild('parcels')
  await until(`a rebuild on ${node.name}`, feedMsMax, async () => {
    const query = (await client.queries.list()).find(({ name }) => name === 'parcels')
    if (query?.building !== null || query.lag > 0) throw new Error(JSON.stringify(query))
  })
  return { feed, answers, parcels: { feed: parcels, rows, rebuiltRows: await askParcels() } }
}

/** What lies on the disk of a node that has stopped. */
export async function collectDisk(
  node: Pick<ChaosNode, 'name' | 'dataDirectory'>,
  status: {
    readonly isMember: boolean
    readonly live: LiveDump | null
    readonly archive: ChaosArchive | null
  },
): Promise<{
  readonly dump: NodeDump
  readonly parcels: readonly ParcelEvent[]
  readonly parcelTally: readonly SeenEvent[]
}> {
  const { dataDirectory } = node
  const { parcels, ...disk } = await readDisk(dataDirectory, status.archive)
  const tally = readTally(join(dataDirectory, 'queries', 'tally.db'))
  const isOfParcel = ({ aggregate }: SeenEvent): boolean => aggregate.startsWith(parcelType)
  const dump = {
    node: node.name,
    isMember: status.isMember,
    ...disk,
    feed: status.live?.feed ?? null,
    answers: status.live?.answers ?? null,
    tally: tally?.filter(event => !isOfParcel(event)) ?? null,
    balances: readBalances(join(dataDirectory, 'queries', 'balance.db')),
  }
  return { dump, parcels, parcelTally: tally?.filter(isOfParcel) ?? [] }
}

/** With what it has left to the archive: that has to come back, and to fit the hashes that it has kept. */
export async function readDisk(
  dataDirectory: string,
  archive: ChaosArchive | null,
): Promise<
  Pick<NodeDump, 'partitions' | 'damage' | 'events'> & { readonly parcels: readonly ParcelEvent[] }
> {
  const store = await openSqliteStore({ path: join(dataDirectory, 'glyn.db') })
  const closed = new AbortController()
  try {
    if (archive !== null && store.archivable !== undefined) {
      const { cluster } = await archive.open()
      const { fetch } = createBlockFetch({
        archive: archive.store,
        clock: systemClock,
        log: silentLog,
        cluster: () => cluster,
        blocks: store.archivable,
        closed: closed.signal,
        waitMsMax: feedMsMax,
      })
      store.archivable.fetchWith(fetch)
    }
    const partitions: DumpedPartition[] = []
    const damage: string[] = []
    const stored: StoredEvent[] = []
    for (const { partition, lastIndex, hardState } of store.recover()) {
      const log = store.log(partition)
      const hashes: string[] = []
      while (hashes.length < lastIndex) {
        const entries = await readWithFetch(store, () =>
          log.entries(hashes.length + 1, lastIndex, readBytesMax),
        )
        if (entries.length === 0) break
        for (const { hash } of entries)
          hashes.push(isKnownHash(hash) ? Buffer.from(hash).toString('hex') : '')
      }
      const walk = verifyLog(log, { throughIndex: lastIndex })
      let step = walk.next()
      while (step.done !== true) step = walk.next()
      if (step.value !== null)
        damage.push(`partition ${partition}, index ${step.value.index}: ${step.value.reason}`)
      partitions.push({ partition, commitIndex: hardState.commit, hashes })
      // The controller keeps its own affairs.
      if (partition > 0) stored.push(...(await readEvents(store, partition, hashes.length)))
    }
    const parcels = stored
      .filter(({ aggregateType }) => aggregateType === parcelType)
      .map(({ aggregateId: id, sequence, type, commandId }) => ({ id, sequence, type, commandId }))
    // What became of retries is kept there, too.
    const events = stored
      .filter(({ aggregateType: type }) => type !== parcelType && !isSystemType(type))
      .map(dumped)
    return { partitions, damage, events, parcels }
  } finally {
    closed.abort()
    await store.close()
  }
}

async function readEvents(
  store: LocalStore,
  partition: number,
  throughIndex: number,
): Promise<readonly StoredEvent[]> {
  const events: StoredEvent[] = []
  for (let afterIndex = 0; ;) {
    const range = { afterIndex, throughIndex, limit: pageEvents }
    const page = await readWithFetch(store, () => store.readPartition(partition, range))
    events.push(...page.events)
    if (page.throughIndex <= afterIndex) return events
    afterIndex = page.throughIndex
  }
}

function dumped({
  partition,
  index,
  aggregateId: aggregate,
  sequence,
  type,
  data,
  commandId,
}: StoredEvent): DumpedEvent {
  const { amount = 0, balance = 0 } = JSON.parse(data) as { amount?: number; balance?: number }
  return { partition, index, aggregate, sequence, type, amount, balance, commandId }
}

function readRows<Row>(path: string, sql: string): Row[] | null {
  if (!existsSync(path)) return null
  const database = new Sqlite(path, { readonly: true })
  try {
    return database.prepare<[], Row>(sql).all()
  } finally {
    database.close()
  }
}

const readTally = (path: string): SeenEvent[] | null =>
  readRows(path, 'select partition, idx as "index", aggregate, sequence from tally order by place')

function readBalances(path: string): Record<string, number> | null {
  const rows = readRows<{ id: string; amount: number }>(path, 'select id, amount from balance')
  return rows === null ? null : Object.fromEntries(rows.map(({ id, amount }) => [id, amount]))
}
