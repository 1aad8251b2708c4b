import t from 'tap'
import type { MemberCalls } from '../../../src/cluster/member-calls.ts'
import { silentLog } from '../../../src/core/log.ts'
import { createBackupApi } from '../../../src/features/backup/backup-api.ts'
import { fillStore } from '../../../src/features/backup/restore-backup.ts'
import { backupFrom, createRunningCopies } from '../../../src/features/retention/running-copies.ts'
import { startRetention } from '../../../src/features/retention/start-retention.ts'
import { createSubscriptionsApi } from '../../../src/features/subscriptions/index.ts'
import type { NodeParts } from '../../../src/node/node-parts.ts'
import { systemClock } from '../../../src/platform/system-clock.ts'
import { noConsumers } from '../../../src/readers/consumer/consumer.ts'
import { gather } from '../../support/gather.ts'
import { membersOver, viewOver } from '../../support/reader-stubs.ts'
import { startMember } from '../../support/steering.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'

const settings = { clusterId: 'old', topic: 'test', scope: 'default', partitions: 1, replicas: 1 }

/** The test runs its own instances of the deletion and the copies, so that it can pause them. Their methods need other names than the node's. */
const membersOf = ({ members }: NodeParts): MemberCalls => ({
  ...members,
  method: (name, ...rest) => members.method(`test.${name}`, ...rest),
})

/** Returns the two calls that copy the log: `backup`, and `subscribe` for an export. */
const createLogApi = (
  needs: Parameters<typeof createBackupApi>[0] & Parameters<typeof createSubscriptionsApi>[0],
) => ({
  ...createBackupApi(needs),
  ...createSubscriptionsApi({ settings: {}, ...needs, history: () => undefined }),
})
type LogApi = ReturnType<typeof createLogApi>

/** `gone` is deleted by its leader `a`. In the gap, `through` begins to read a copy; the rest of it is read afterwards. */
async function copyInGap<Part>(
  world: World,
  through: 'a' | 'b',
  copyOf: (api: LogApi) => AsyncIterable<Part>,
  { gapMs = 0, isUnnoticed = false } = {},
) {
  const closed = new AbortController()
  const options = { partitions: 1, replicas: 1 }
  const nodes = [
    await startMember(world, 'a', options),
    await startMember(world, 'b', { ...options, role: 'query' }),
  ]
  await world.until(() => nodes.every(({ parts }) => parts.state().level >= 4), 'the level has risen')
  // More than an export reads at once.
  for (const id of [...Array(200).fill('gone'), 'left', 'early'])
    await nodes[0]?.execute('counter', id, { type: 'Add', data: { by: 1 } })

  let isWanted = false
  let skippedMs = 0
  const clock = { ...world.clock, now: () => world.clock.now() + skippedMs }
  /** Resolved when the copy sets the deadline of its wait for the deletion. */
  const waiting = Promise.withResolvers<void>()
  let copy: AsyncIterator<Part> | undefined
  let first: Promise<IteratorResult<Part>> | undefined
  const apis = new Map<string, LogApi>()
  const [leader] = nodes.map(({ peerId: self, parts, store }) => {
    const init = { ...parts, parts, members: membersOf(parts), clock, log: silentLog, closed: closed.signal }
    const copies = createRunningCopies({
      ...init,
      clock: {
        ...clock,
        after(...all) {
          waiting.resolve()
          return clock.after(...all)
        },
      },
    })
    // This is what happens if the copy cannot reach the deleting node and stops waiting for it.
    const known = isUnnoticed ? {} : { copies }
    apis.set(
      self,
      createLogApi({ ...parts, ...init, ...known, settings, sharedLocation: null, followed: new Set() }),
    )
    return startRetention({
      ...init,
      store,
      copies,
      aggregates: new Map(),
      sharedLocation: null,
      archive: () => null,
      readers: viewOver({
        reactions: parts.reactions,
        consumerList: {
          // The deletion loads the list when the members have answered.
          async load() {
            if (!isWanted) return noConsumers
            copy ??= copyOf(apis.get(through) as LogApi)[Symbol.asyncIterator]()
            first ??= copy.next()
            await Promise.race([first, waiting.promise])
            skippedMs = gapMs
            return noConsumers
          },
        },
      }),
    })
  })
  const remove = (id: string, timeoutMs = 30_000) => leader?.api.deleteAggregate('counter', id, { timeoutMs })
  // The first deletion of a leader takes several attempts.
  await remove('early')
  await world.until(() => (nodes[1]?.parts.feed.heads().get(1) ?? 0) > 201, 'b knows how far the log is')
  isWanted = true
  const deletion = await remove('gone', 4000)
  const read: Part[] = []
  for (let next = await first; next?.done === false; next = await copy?.next()) read.push(next.value)
  closed.abort()
  for (const { peerId } of nodes) world.kill(peerId)
  return { read, deletion }
}

for (const through of ['a', 'b'] as const) {
  t.test(`a backup through ${through} has the tombstone of the deletion`, t =>
    onVirtualTime(t, async world => {
      const { read: bytes } = await copyInGap(world, through, api => api.backup())
      await fillStore(ReadableStream.from(bytes), 'backup', {
        store: world.diskOf('restored').store,
        peerId: 'restored',
        clusterId: '01900000-0000-7000-8000-000000000000',
        timeMs: world.clock.wallTime(),
        signal: new AbortController().signal,
      })
      const node = await startMember(world, 'restored', { partitions: 1 })
      t.match(await node.loadEvents('counter', 'gone'), { length: 1, 0: { type: 'glyn.Removed' } })
      await t.rejects(node.execute('counter', 'gone', { type: 'Add', data: { by: 1 } }), {
        code: 'AGGREGATE_ENDED',
      })
      t.match(await node.loadAggregate('counter', 'left'), { sequence: 1 })
    }),
  )

  t.test(`an export through ${through} does not have half of the aggregate`, t =>
    onVirtualTime(t, async world => {
      const { read: events } = await copyInGap(world, through, api =>
        api.subscribe({ from: 'start', until: 'now' }),
      )
      t.same(
        events.flatMap(({ type, aggregate }) => (type === 'Added' ? aggregate.id : [])),
        ['left'],
      )
    }),
  )
}

t.test('a deletion that takes long asks again, and waits for the backup that has begun meanwhile', t =>
  onVirtualTime(t, async world => {
    const { deletion } = await copyInGap(world, 'b', api => api.backup(), { gapMs: 2100 })
    t.match(deletion, { isDeleted: false, waitsFor: [{ text: 'a backup is in progress', nodes: ['b'] }] })
  }),
)

t.test('a backup that the deletion has not waited for fails instead of losing events', t =>
  onVirtualTime(t, async world => {
    await t.rejects(
      copyInGap(world, 'b', api => api.backup(), { isUnnoticed: true }),
      {
        code: 'UNAVAILABLE',
        message: /^counter\/gone was deleted during the backup.*Run the backup again/,
      },
    )
  }),
)

t.test('an export that the deletion has not waited for fails instead of ending with half an aggregate', t =>
  onVirtualTime(t, async world => {
    const exportOf = (api: LogApi) => api.subscribe({ from: 'start', until: 'now' })
    await t.rejects(copyInGap(world, 'a', exportOf, { isUnnoticed: true }), {
      code: 'UNAVAILABLE',
      message: /^counter\/gone was deleted during the export/,
    })
  }),
)

t.test('a copy begins with a warning when who has asked is gone, and asks nobody after a while', async t => {
  let nowMs = 0
  const asked: string[] = []
  const warnings: unknown[] = []
  const log = { ...silentLog, warn: (...all: unknown[]) => void warnings.push(all) }
  const copies = createRunningCopies({
    log,
    clock: { ...systemClock, now: () => nowMs },
    members: membersOver('b', {
      rpc: {
        serve() {},
        async request(peerId, _method, _body, { timeoutMs }) {
          asked.push(`${peerId} ${timeoutMs}`)
          throw new Error('it is gone')
        },
      },
    }),
  })
  copies.list()
  copies.list('a')
  for (nowMs of [1000, 15_000]) await copies.begin(backupFrom(new Map()))
  t.same(asked, ['a 14000'])
  t.equal(copies.list().length, 2)
  t.match(warnings, {
    length: 1,
    0: [{ peer: 'a', error: /it is gone/ }, /^a backup is starting.*only some events/],
  })
})

for (const what of ['backup', 'export'] as const)
  t.test(`an aborted ${what} waits for no deletion`, t =>
    onVirtualTime(t, async world => {
      const { parts } = await startMember(world, 'a', { partitions: 1, replicas: 1 })
      const aborting = new AbortController()
      const copies = createRunningCopies({
        members: membersOf(parts),
        log: { ...silentLog, warn: () => void t.fail('nobody gets this copy') },
        clock: {
          ...world.clock,
          after(ms, action) {
            world.clock.soon(() => aborting.abort(new Error('not wanted any more')))
            return world.clock.after(ms, () => {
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
        ...parts,
        clock: world.clock,
        closed,
        copies,
        settings,
        sharedLocation: null,
        followed: new Set(),
      })
      const { signal } = aborting
      if (what === 'backup') await t.rejects(gather(api.backup({ signal })))
      else t.same(await gather(api.subscribe({ from: 'start', until: 'now', signal })), [])
      t.same(copies.list(), [])
    }),
  )
