// A thread that writes one database for several other threads, with one fsync for all their pending writes.
import { once } from 'node:events'
import { mkdirSync } from 'node:fs'
import { dirname } from 'node:path'
import {
  isMainThread,
  MessageChannel,
  type MessagePort,
  parentPort,
  receiveMessageOnPort,
  Worker,
  workerData,
} from 'node:worker_threads'
import { openReadConnection } from '../src/store/sqlite/reader/sqlite-connection.ts'
import { createSqliteReader } from '../src/store/sqlite/reader/sqlite-reader.ts'
import { createCheckpoints } from '../src/store/sqlite/writer/checkpoints.ts'
import { openSqliteWriter } from '../src/store/sqlite/writer/sqlite-writer.ts'
import { unpackWrites, WritePacker } from '../src/store/sqlite/writer/write-codec.ts'
import type { LocalStore, PartitionWrite, Snapshot } from '../src/store/store.ts'

interface Batch {
  readonly number: number
  readonly block: ArrayBuffer
  readonly snapshots: readonly Snapshot[]
}

/** Returns a port for each thread that uses the writer. */
export async function startSharedWriter(
  path: string,
  others: number,
): Promise<{ readonly ports: readonly MessagePort[]; close(): Promise<void> }> {
  mkdirSync(dirname(path), { recursive: true })
  const channels = Array.from({ length: others }, () => new MessageChannel())
  const ends = channels.map(({ port2 }) => port2)
  const worker = new Worker(new URL(import.meta.url), {
    workerData: { path, ports: ends },
    transferList: ends,
  })
  await once(worker, 'message')
  return {
    ports: channels.map(({ port1 }) => port1),
    async close() {
      worker.postMessage(null)
      await once(worker, 'exit')
    },
  }
}

/** The store of a thread that uses the writer. It starts without partitions. */
export function openSharedStore(path: string, port: MessagePort): LocalStore {
  const database = openReadConnection(path)
  const reader = createSqliteReader(database, path)
  const packer = new WritePacker()
  const waiting: { readonly number: number; readonly resolve: () => void }[] = []
  let last = 0
  port.on('message', (through: number) => {
    while (waiting[0] !== undefined && waiting[0].number <= through) waiting.shift()?.resolve()
  })
  return {
    ...reader,
    storageId: `shared-${Math.random()}`,
    location: path,
    recover: () => [],
    statistics: () => ({ ...reader.statistics(), commits: 0 }),
    problems: () => [],
    write({ partitions, snapshots }) {
      for (const write of partitions) packer.add(write)
      const block = packer.take()
      last += 1
      const number = last
      port.postMessage({ number, block, snapshots } satisfies Batch, [block])
      return new Promise(resolve => waiting.push({ number, resolve }))
    },
    removeEvents: () => Promise.reject(new Error('nothing is removed here')),
    async close() {
      port.close()
      database.close()
    },
  }
}

function serve(
  parent: MessagePort,
  { path, ports }: { readonly path: string; readonly ports: readonly MessagePort[] },
): void {
  const writer = openSqliteWriter(path)
  const fail = (error: Error): never => {
    throw error
  }
  const checkpoints = createCheckpoints({ path, wal: writer.wal, onCrash: fail, onLong() {} })

  function commit(port: MessagePort, first: Batch): void {
    const writes: PartitionWrite[] = []
    const snapshots: Snapshot[] = []
    const through = new Map<MessagePort, number>()
    const take = (from: MessagePort, batch: Batch): void => {
      writes.push(...unpackWrites(batch.block))
      snapshots.push(...batch.snapshots)
      through.set(from, batch.number)
    }
    take(port, first)
    for (const one of ports)
      for (let next = receiveMessageOnPort(one); next !== undefined; next = receiveMessageOnPort(one))
        take(one, next.message as Batch)
    writer.commit({ writes, snapshots, settings: [] })
    for (const [one, number] of through) one.postMessage(number)
    writer.keepUp(() => false)
    checkpoints.keepUp()
  }

  for (const port of ports) port.on('message', (batch: Batch) => commit(port, batch))
  parent.once('message', async () => {
    for (const port of ports) port.close()
    await checkpoints.close()
    writer.close()
  })
  parent.postMessage('ready')
}

// Other worker threads import this file too, and must not start a writer.
if (!isMainThread && parentPort !== null && 'ports' in (workerData as object)) serve(parentPort, workerData)
