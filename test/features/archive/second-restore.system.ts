// A second restore of a cluster is refused until the erasures and deletions of its earlier copies are applied or waived.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t from 'tap'
import { openOtherRemovals } from '../../../src/features/archive/restore/other-removals.ts'
import { createMemoryKeyStore } from '../../../src/store/memory/memory-key-store.ts'
import { directoryOf } from '../../support/directory-of.ts'
import { runCli } from '../../support/memory-io.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { customer, note, withKeyCopy } from './customers.ts'
import { startRestored } from './restore-scenes.ts'

t.setTimeout(180_000)

const folder = directoryOf(t)
// The archive names its key copy, and the command line would look for it there.
const locations = { archive: withKeyCopy.archive, keys: pathToFileURL(join(folder, 'unmounted')).href }
const ids = { original: '', copy: '', copyOfCopy: '', stranger: '', otherApplication: '' }
const urls = { archive: '', keys: '', ownArchiveOnly: '', ownKeysOnly: '', damaged: '' }
const customers = (...names: string[]) => names.map(id => ({ type: 'customer', id }))

await onVirtualTime(t, async world => {
  const [archive, keys] = [world.bucket(locations.archive), world.bucket(locations.keys)]
  async function run(
    name: keyof typeof ids,
    changes: { add?: string[]; forget?: string; remove?: string },
    options = {},
  ) {
    const node = await world.start(name, { ...withKeyCopy, keysTo: locations.keys, ...options })
    ids[name] = node.clusterId
    for (const id of changes.add ?? []) await note(node, id)
    if (changes.forget !== undefined) await node.forget(changes.forget)
    if (changes.remove !== undefined) await node.deleteAggregate('customer', changes.remove)
    await node.archive.sync()
    await world.stop(name)
    await world.advance(1000)
  }
  await run('original', {
    add: ['ann', 'bob', 'cat', 'dan', 'eve', 'old', 'gone'],
    forget: 'old',
    remove: 'gone',
  })
  urls.ownArchiveOnly = archive.saveTo(join(folder, 'own-archive'))
  urls.ownKeysOnly = keys.saveTo(join(folder, 'own-keys'))
  await world.restore('copy', locations)
  await run('copy', { forget: 'ann', remove: 'bob' })
  await world.restore('copyOfCopy', { ...locations, cluster: ids.copy })
  await run('copyOfCopy', { add: ['new'], forget: 'cat', remove: 'new' })
  const newCluster = new Date(world.clock.wallTime()).toISOString()
  await run('stranger', { add: ['dan', 'eve'], forget: 'dan', remove: 'eve' }, { newCluster })
  await run('otherApplication', { add: ['dan'] }, { topic: 'other' })
  urls.archive = archive.saveTo(join(folder, 'archive'))
  urls.keys = keys.saveTo(join(folder, 'keys'))
  for (const name of archive.names()) if (name.startsWith(ids.copy)) archive.flipBit(name)
  urls.damaged = archive.saveTo(join(folder, 'damaged'))
})

let restores = 0
async function restore(
  flags: readonly string[],
  { archive = urls.archive, keys = urls.keys, cluster = ids.original } = {},
) {
  restores += 1
  const directory = `restored-${restores}`
  const withKeys = keys === '' ? ['--without-keys'] : ['--keys', keys]
  const result = await runCli(folder, [
    'restore',
    archive,
    ...withKeys,
    '--cluster',
    cluster,
    '--data-dir',
    directory,
    ...flags,
  ])
  return { ...result, directory, report: () => JSON.parse(result.out) }
}

async function readableIn(directory: string): Promise<string[]> {
  const node = await startRestored(t, folder, directory, { aggregates: [customer] })
  const events = JSON.stringify(await Array.fromAsync(node.subscribe({ from: 'start', until: 'now' })))
  await node.close()
  return [...events.matchAll(/secret of (\w+)/g)].map(([, id]) => id ?? '').sort()
}

const ignoring = (...clusters: string[]) => clusters.flatMap(id => ['--ignore-erasures-from', id])

t.test('a restore that would undo the removals of a copy is refused', async t => {
  const { code, err, directory } = await restore([])
  t.equal(code, 2)
  t.match(err, new RegExp(`1 subject.*customer/ann.*customer/bob.*--erasures-from ${ids.copy}`, 's'))
  t.notOk(existsSync(join(folder, directory, 'glyn.db')))
  t.match(
    (await restore(['--erasures-from', ids.copy])).err,
    /1 subject, with data in\n +customer\/cat\n *To apply/,
  )
  t.match((await restore(['--erasures-from', ids.copy, ...ignoring(ids.copy)])).err, /both name/)
})

t.test('the removals of copies that were only tests can be waived', async t => {
  const { report, directory } = await restore([...ignoring(ids.copy, ids.copyOfCopy), '--json'])
  const { otherClusters, warnings } = report()
  t.same(
    otherClusters.map(({ clusterId, isApplied, erased, deleted }) => [clusterId, isApplied, erased, deleted]),
    [
      [ids.copy, false, customers('ann'), customers('bob')],
      [ids.copyOfCopy, false, customers('ann', 'cat'), customers('bob')],
    ],
  )
  t.same(warnings, [])
  t.same(await readableIn(directory), ['ann', 'bob', 'cat', 'dan', 'eve'])
})

t.test('the flag applies those of the named cluster only', async t => {
  const { out, directory } = await restore(['--erasures-from', ids.copy, ...ignoring(ids.copyOfCopy)])
  t.match(out, `The erasures and deletions of cluster ${ids.copy} are applied.`)
  t.match(out, /are ignored\.\n.*1 subject, with data in\n {2}customer\/cat\n/)
  t.same(await readableIn(directory), ['cat', 'dan', 'eve'])

  const both = await restore(['--erasures-from', ids.copy, '--erasures-from', ids.copyOfCopy, '--json'])
  t.same(both.report().warnings, [])
  t.same(await readableIn(both.directory), ['dan', 'eve'])
})

t.test('either location is enough to know of an erasure', async t => {
  for (const from of [{ archive: urls.ownArchiveOnly }, { keys: urls.ownKeysOnly }]) {
    const { report } = await restore(
      ['--erasures-from', ids.copy, ...ignoring(ids.copyOfCopy), '--json'],
      from,
    )
    t.match(report().otherClusters, [
      { isApplied: true, erased: customers('ann') },
      { erased: customers('cat') },
    ])
  }
  const withoutKeys = await restore(['--erasures-from', ids.copy], { keys: '' })
  t.match(withoutKeys.out, /WARNING: Not all erasures .* only with --keys/)
})

t.test(
  'without the archive of the named cluster, restore says that its deletions are not applied',
  async t => {
    const flags = ['--erasures-from', ids.copy, ...ignoring(ids.copyOfCopy)]
    const { out, directory } = await restore(flags, { archive: urls.ownArchiveOnly })
    t.match(out, `The erasures of cluster ${ids.copy} are applied.`)
    t.match(out, `WARNING: The deletions of cluster ${ids.copy} are not applied`)
    t.same(await readableIn(directory), ['bob', 'cat', 'dan', 'eve'])
  },
)

t.test('the newest copy has everything, so its restore has no warning', async t => {
  t.same((await restore(['--json'], { cluster: ids.copyOfCopy })).report().warnings, [])
})

t.test('damage in the archive of a copy is a warning', async t => {
  t.match(await restore(ignoring(ids.copy, ids.copyOfCopy), { archive: urls.damaged }), {
    code: 0,
    out: `Not all erasures and deletions of cluster ${ids.copy} are known`,
  })
})

t.test('a wrong cluster is refused, and nothing is restored', async t => {
  for (const [id, err] of [
    ['typo', /no such cluster at .* Clusters there: /],
    [ids.original, /is the cluster that is being restored/],
    [ids.otherApplication, /has the topic other/],
  ] as const) {
    const result = await restore(['--erasures-from', id])
    t.match(result.err, err)
    t.notOk(result.code === 0 || existsSync(join(folder, result.directory, 'glyn.db')))
  }
})

t.test('a location that cannot be listed as a whole does not prevent the restore', t =>
  onVirtualTime(t, async world => {
    const bucket = world.bucket(locations.archive)
    bucket.fault = () => {
      throw new Error('access denied')
    }
    const { signal } = new AbortController()
    const archive = bucket.open('operator', world.clock)
    const others = await openOtherRemovals({ archive, keys: () => undefined, named: [], signal })
    const cluster = { clusterId: ids.original, topic: 'test', scope: 'default', partitions: 1, replicas: 1 }
    t.same(await others.findDeletions({ cluster, holds: () => true }), [])
    await others.applyErasures(createMemoryKeyStore(), cluster)
    t.same(others.report().unlisted, ['s3://archive: access denied'])
  }),
)
