// A backup that begins after the members were asked, and before a deletion is written, holds nothing up. It can be restored all the same.
import { join } from 'node:path'
import t from 'tap'
import { restoreBackup } from '../../src/backup/restore-backup.ts'
import { writeBackup } from '../../src/backup/write-backup.ts'
import { silentLog } from '../../src/core/log.ts'
import { systemClock } from '../../src/platform/system-clock.ts'
import { startRemovals } from '../../src/runtime/removal/start-removals.ts'
import { counter, createMemoryCluster, eventually } from '../runtime/memory-cluster.ts'
import { settle } from '../runtime/settle.ts'
import { directoryOf } from '../support/directory-of.ts'
import { serveNode } from './served-node.ts'

t.test('a backup that begins just as an aggregate is deleted lacks only that one', async t => {
  const cluster = createMemoryCluster({ partitions: 1, replicas: 1 })
  const closed = new AbortController()
  const { signal } = closed
  t.teardown(() => {
    closed.abort()
    return cluster.stop()
  })
  const { parts, store } = await cluster.start('a', { aggregates: [counter], releaseLevel: 4 })
  await settle(cluster)
  await eventually(() => parts.state().level >= 4, 'the level has risen')
  for (const id of ['gone', 'left']) {
    const command = { type: 'Add', data: { by: 1 } }
    await parts.host.execute(1, { aggregate: { type: 'counter', id }, command, commandId: id, metadata: {} })
  }
  const backup = writeBackup({
    ...{ copy: parts.logCopy, restorePoints: parts.restorePoints, timeMs: 0, signal },
    settings: () => ({ clusterId: 'old', topic: 'test', scope: 'default', partitions: 1, replicas: 1 }),
  })
  let header: Uint8Array | undefined
  const { deleteAggregate } = startRemovals({
    ...{ self: 'a', rpc: parts.rpc, parts, store, clock: systemClock, log: silentLog, closed: signal },
    aggregates: new Map(),
    here: { queries: async () => [], copies: () => [], archive: () => null },
    consumersApi: { list: async () => [], parked: async () => [] },
    // Asked for when the members have answered.
    async consumers() {
      header ??= (await backup.next()).value ?? undefined
      return []
    },
  })
  t.match(await deleteAggregate({ type: 'counter', id: 'gone' }, { timeoutMs: 30_000 }), { isDeleted: true })

  async function* bytes(): AsyncGenerator<Uint8Array> {
    if (header !== undefined) yield header
    yield* backup
  }
  const directory = join(directoryOf(t), 'restored')
  await restoreBackup(bytes(), 'backup', directory, { log: silentLog, signal })
  const { node } = await serveNode(t, directory, { partitions: 1 })
  t.same(await node.loadEvents('counter', 'gone'), [], 'not even glyn.Removed')
  t.match(await node.loadAggregate('counter', 'left'), { sequence: 1 })
})
