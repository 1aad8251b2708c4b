// A node with an empty data directory does not start a second history in silence.
import t from 'tap'
import { counter } from '../../support/counter.ts'
import { add } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const archive = 's3://archive'
const options = { aggregates: [counter], partitions: 2, archive }

const notesOf = async node => (await node.status()).notes.filter(note => note.includes('empty cluster'))

/** Returns the id of a stopped cluster that has written to the archive. */
async function archiveOneCluster(world): Promise<string> {
  const node = await world.start('old', options)
  await node.execute('counter', 'c', add(1))
  await node.archive.sync()
  await world.stop('old')
  return node.clusterId
}

t.test('the note names the earlier cluster, survives a restart, and ends with keepCluster', t =>
  onVirtualTime(t, async world => {
    const oldId = await archiveOneCluster(world)
    t.notMatch(world.logs.join('\n'), 'formed a new, empty cluster', 'the first cluster has no note')
    await world.start('new', options)
    await world.advance(5000)
    t.match(
      world.logs.join('\n'),
      new RegExp(`new warn this node formed a new, empty cluster .* ${oldId}: .*keep-cluster`),
    )

    await world.stop('new')
    const node = await world.start('new', options)
    await world.advance(15_000)
    t.match(await notesOf(node), [`${archive} had the history of cluster ${oldId}`])
    t.strictSame((await node.status()).problems, [], 'it is no problem')
    await node.keepCluster()
    t.strictSame(await notesOf(node), [])
    await t.rejects(node.keepCluster(), { code: 'INVALID_ARGUMENT' })
  }),
)

t.test('a cluster that gets its archive later has no note', t =>
  onVirtualTime(t, async world => {
    await archiveOneCluster(world)
    await world.start('new', { ...options, archive: undefined })
    await world.stop('new')
    const node = await world.start('new', options)
    await world.advance(15_000)
    t.strictSame(await notesOf(node), [])
  }),
)

t.test('an unreachable archive delays only the note', t =>
  onVirtualTime(t, async world => {
    await archiveOneCluster(world)
    let isDown = true
    const node = await world.start('new', options, {}, ports => ({
      async openObjectStore(location) {
        const store = await ports.openObjectStore(location)
        const list = (...call) => (isDown ? Promise.reject(new Error('unreachable')) : store.list(...call))
        return { ...store, list }
      },
    }))
    t.match(await node.execute('counter', 'c', add(1)), { type: 'accepted' })
    await world.advance(5000)
    t.strictSame(await notesOf(node), [])
    isDown = false
    await world.until(async () => (await notesOf(node)).length === 1, 'the note appears')
  }),
)

t.test('a restored cluster starts with joinOnly, and has no note', t =>
  onVirtualTime(t, async world => {
    await archiveOneCluster(world)
    await world.restore('restored', { archive })
    const node = await world.start('restored', { ...options, joinOnly: true })
    await world.advance(5000)
    t.match(await node.loadAggregate('counter', 'c'), { state: { total: 1 } })
    t.strictSame(await notesOf(node), [])
  }),
)

t.test('with joinOnly, an empty node joins and restarts, but forms no cluster', t =>
  onVirtualTime(t, async world => {
    const guarded = { ...options, joinOnly: true }
    await t.rejects(world.start('a', guarded), {
      code: 'INVALID_CONFIGURATION',
      message: /--join-only forbids/,
    })
    const { clusterId } = await world.start('a', options)
    await world.stop('a')
    t.match(await world.start('a', guarded), { clusterId })
    t.match(await world.start('b', guarded), { clusterId })
  }),
)

t.test('with joinOnly, as many empty nodes as expected still form no cluster', t =>
  onVirtualTime(
    t,
    async world => {
      const stop = new AbortController()
      const waiting = { ...options, expect: 2, joinOnly: true, signal: stop.signal }
      const starts = Promise.allSettled([
        world.start('a', { ...waiting, bootstrap: ['/memory/b'] }),
        world.start('b', { ...waiting, bootstrap: ['/memory/a'] }),
      ])
      await world.advance(60_000)
      stop.abort(new Error('enough'))
      t.match(await starts, [{ reason: { message: 'enough' } }, { reason: { message: 'enough' } }])
    },
    { engine: 'raft' },
  ),
)
