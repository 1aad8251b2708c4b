// A backup or an export that begins after the members were asked, and before a deletion is written, holds nothing up. So it waits for the deletion.
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { restoreBackup } from '../../src/backup/restore-backup.ts'
import { silentLog } from '../../src/core/log.ts'
import { systemClock } from '../../src/platform/system-clock.ts'
import { createLogApi, type LogApi } from '../../src/runtime/log-api.ts'
import { backupFrom, createCopies } from '../../src/runtime/removal/copies.ts'
import { startRemovals } from '../../src/runtime/removal/start-removals.ts'
import { createMemoryCluster } from '../runtime/memory-cluster.ts'
import { counter } from '../support/counter.ts'
import { directoryOf } from '../support/directory-of.ts'
import { eventually } from '../support/eventually.ts'
import { gather } from '../support/gather.ts'
import { serveNode } from './served-node.ts'

const settings = { clusterId: 'old', topic: 'test', scope: 'default', partitions: 1, replicas: 1 }

/** `gone` is deleted by its leader `a`. In the gap, `through` begins to read a copy; the rest of it is read afterwards. */
async function copyInGap<Part>(
  t: Test,
  through: 'a' | 'b',
  copyOf: (api: LogApi) => AsyncIterable<Part>,
  { gapMs = 0, isUnnoticed = false } = {},
) {
  const cluster = createMemoryCluster({ partitions: 1, replicas: 1 })
  const closed = new AbortController()
  t.teardown(() => {
    closed.abort()
    return cluster.stop()
  })
  const options = { aggregates: [counter], releaseLevel: 4 }
  const nodes = [await cluster.start('a', options), await cluster.start('b', { ...options, role: 'query' })]
  await eventually(() => nodes.every(({ parts }) => parts.state().level >= 4), 'the level has risen')
  // More than an export reads at once.
  for (const id of [...Array(200).fill('gone'), 'left', 'early'])
    await nodes[0]?.execute(id, { type: 'Add', data: { by: 1 } })

  let isWanted = false
  let skippedMs = 0
  const clock = { ...systemClock, now: () => systemClock.now() + skippedMs }
  /** The copy waits for its own node, or asks another. */
  const waiting = Promise.withResolvers<void>()
  let copy: AsyncIterator<Part> | undefined
  let first: Promise<IteratorResult<Part>> | undefined
  const apis = new Map<string, LogApi>()
  const [leader] = nodes.map(({ peerId: self, parts, store }) => {
    const init = { self, rpc: parts.rpc, parts, clock, log: silentLog, closed: closed.signal }
    const copies = createCopies({
      ...{ ...init, checkMember() {} },
      clock: {
        ...clock,
        after(...all) {
          waiting.resolve()
          return clock.after(...all)
        },
      },
      rpc: {
        serve: parts.rpc.serve,
        request(...all) {
          waiting.resolve()
          return parts.rpc.request(...all)
        },
      },
    })
    // This is what happens if the copy cannot reach the deleting node and stops waiting for it.
    const known = isUnnoticed ? {} : { copies }
    apis.set(self, createLogApi({ ...init, ...known, settings, elsewhere: null, followed: new Set() }))
    return startRemovals({
      ...{ ...init, store, copies, aggregates: new Map() },
      here: { queries: async () => [], archive: () => null },
      consumersApi: { list: async () => [], parked: async () => [] },
      // Asked for when the members have answered.
      async consumers() {
        if (!isWanted) return []
        copy ??= copyOf(apis.get(through) as LogApi)[Symbol.asyncIterator]()
        first ??= copy.next()
        await Promise.race([first, waiting.promise])
        skippedMs = gapMs
        return []
      },
    })
  })
  const remove = (id: string, timeoutMs = 30_000) =>
    leader?.deleteAggregate({ type: 'counter', id }, { timeoutMs })
  // The first deletion of a leader takes several attempts.
  await remove('early')
  await eventually(() => (nodes[1]?.parts.feed.heads().get(1) ?? 0) > 201, 'b knows how far the log is')
  isWanted = true
  const deletion = await remove('gone', 4000)
  const read: Part[] = []
  for (let next = await first; next?.done === false; next = await copy?.next()) read.push(next.value)
  return { read, deletion }
}

for (const through of ['a', 'b'] as const) {
  t.test(`a backup through ${through} has the word of the deletion`, async t => {
    const { read: bytes } = await copyInGap(t, through, api => api.backup())
    const directory = join(directoryOf(t), 'restored')
    const signal = AbortSignal.timeout(60_000)
    await restoreBackup(ReadableStream.from(bytes), 'backup', directory, { log: silentLog, signal })
    const { node } = await serveNode(t, directory, { partitions: 1 })
    t.match(await node.loadEvents('counter', 'gone'), { length: 1, 0: { type: 'glyn.Removed' } })
    await t.rejects(node.execute('counter', 'gone', { type: 'Add', data: { by: 1 } }), {
      code: 'AGGREGATE_ENDED',
    })
    t.match(await node.loadAggregate('counter', 'left'), { sequence: 1 })
  })

  t.test(`an export through ${through} does not have half of the aggregate`, async t => {
    const { read: events } = await copyInGap(t, through, api =>
      api.subscribe({ from: 'start', until: 'now' }),
    )
    t.same(
      events.flatMap(({ type, aggregate }) => (type === 'Added' ? aggregate.id : [])),
      ['left'],
    )
  })
}

t.test(
  'a deletion that takes long asks again, and waits for the backup that has begun meanwhile',
  async t => {
    const { deletion } = await copyInGap(t, 'b', api => api.backup(), { gapMs: 2100 })
    t.match(deletion, { isDeleted: false, waitsFor: [{ text: 'a backup is being made', nodes: ['b'] }] })
  },
)

t.test('a backup that the deletion has not waited for fails instead of losing events', async t => {
  await t.rejects(
    copyInGap(t, 'b', api => api.backup(), { isUnnoticed: true }),
    {
      code: 'UNAVAILABLE',
      message: /^counter\/gone was deleted during the backup.*Run the backup again/,
    },
  )
})

t.test(
  'an export that the deletion has not waited for fails instead of ending with half an aggregate',
  async t => {
    const exportOf = (api: LogApi) => api.subscribe({ from: 'start', until: 'now' })
    await t.rejects(copyInGap(t, 'a', exportOf, { isUnnoticed: true }), {
      code: 'UNAVAILABLE',
      message: /^counter\/gone was deleted during the export/,
    })
  },
)

t.test('a copy begins with a warning when who has asked is gone, and asks nobody after a while', async t => {
  let nowMs = 0
  const asked: string[] = []
  const warnings: unknown[] = []
  const log = { ...silentLog, warn: (...all: unknown[]) => void warnings.push(all) }
  const copies = createCopies({
    ...{ self: 'b', log, clock: { ...systemClock, now: () => nowMs }, checkMember() {} },
    rpc: {
      serve() {},
      async request(peerId, _method, _body, { timeoutMs }) {
        asked.push(`${peerId} ${timeoutMs}`)
        throw new Error('it is gone')
      },
    },
  })
  copies.list()
  copies.list('a')
  for (nowMs of [1000, 15_000]) await copies.begin(backupFrom(new Map()))
  t.same(asked, ['a 14000'])
  t.equal(copies.list().length, 2)
  t.match(warnings, {
    length: 1,
    0: [{ peer: 'a', error: /it is gone/ }, /^a backup begins.*only some events/],
  })
})

for (const what of ['backup', 'export'] as const)
  t.test(`an aborted ${what} waits for no deletion`, async t => {
    const cluster = createMemoryCluster({ partitions: 1, replicas: 1 })
    t.teardown(() => cluster.stop())
    const { parts } = await cluster.start('a', { aggregates: [counter] })
    const aborting = new AbortController()
    const copies = createCopies({
      ...{ self: 'a', rpc: parts.rpc, checkMember() {} },
      log: { ...silentLog, warn: () => void t.fail('nobody gets this copy') },
      clock: {
        ...systemClock,
        after(ms, action) {
          setImmediate(() => aborting.abort(new Error('not wanted any more')))
          return systemClock.after(ms, () => {
            t.fail('it has waited to the end')
            action()
          })
        },
      },
    })
    copies.list('a')
    void copies.deleting(() => new Promise(() => {}))
    const closed = new AbortController().signal
    const api = createLogApi({
      ...{ parts, clock: systemClock, closed, copies, settings },
      ...{ elsewhere: null, followed: new Set() },
    })
    const { signal } = aborting
    if (what === 'backup') await t.rejects(gather(api.backup({ signal })))
    else t.same(await gather(api.subscribe({ from: 'start', until: 'now', signal })), [])
    t.same(copies.list(), [])
  })
