// The commands of a recovery, on real data directories: `recover`, `archive skip-erasures` and `archive confirm-off`.
import { mkdirSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t from 'tap'
import { createNode } from '../../../src/node/create-node.ts'
import { charge, order, pay, statusOf } from '../../readers/activity/orders.ts'
import { directoryOf } from '../../support/directory-of.ts'
import { eventually } from '../../support/eventually.ts'
import { runCli } from '../../support/memory-io.ts'
import { customer, note } from '../archive/customers.ts'

t.setTimeout(180_000)

const folder = directoryOf(t)
const cli = (...args: string[]) => runCli(folder, args)
const [archive = '', keysTo = ''] = ['archive', 'keys'].map(name => {
  mkdirSync(join(folder, name))
  return pathToFileURL(join(folder, name)).href
})
const patient = { timeoutMs: 60_000 }

async function start(name: string, options: object = { archive, keysTo }) {
  const definitions = { aggregates: [customer, order], handlers: [charge()] }
  const dataDirectory = join(folder, name)
  const node = await createNode({
    topic: 'test',
    partitions: 1,
    name,
    dataDirectory,
    control: true,
    ...definitions,
    ...options,
  })
  t.teardown(() => node.close())
  return node
}

t.test('a survivor has missed a forget, and the key location is not mounted', async t => {
  const first = await start('a')
  await eventually(async () => (await first.status()).archive?.restorePoint != null, 'the archive has begun')
  // A change of leader during this command would create a second key, and so a second tombstone.
  await note(first, 'ann')
  const joining = { archive, keysTo, bootstrap: first.addresses() }
  const [second, third] = await Promise.all([start('b', joining), start('c', joining)])
  const isReplicated = async () =>
    (await first.status()).partitions.every(({ voters }) => voters.length === 3)
  await eventually(isReplicated, 'every partition has three voters')
  const isOnThird = async () =>
    JSON.stringify(await Array.fromAsync(third.subscribe({ from: 'start', until: 'now' }))).includes(
      'secret of ann',
    )
  await eventually(isOnThird, 'the third node reads the event')
  await third.close()
  await note(first, 'bob')
  const isForgotten = async () => (await first.forget('ann', { timeoutMs: 500 })).keyCopy?.isRemoved === true
  await eventually(isForgotten, 'the key copy records the erasure')
  // So short a `forget` can return before its tombstone, which is one of the two lost commands below.
  const hasTombstone = async () => (await first.loadEvents('customer', 'ann', patient)).length === 2
  await eventually(hasTombstone, 'the log records the erasure')
  await first.archive.sync(patient)
  await Promise.all([first.close(), second.close()])

  const plain = await cli('recover', '--data-dir', 'c')
  t.match(plain, { code: 2, err: /needs confirmation/ })
  t.match(plain.err, `To compare, add --archive ${archive}`)
  t.match(await cli('recover', '--data-dir', 'c', '--archive', keysTo, '--i-accept-data-loss'), {
    err: /no archive of cluster .*\n *Nothing was changed/,
  })
  t.match(
    (await cli('recover', '--data-dir', 'c', '--archive', archive)).err,
    /Recommended: restore\. A recovery loses 2 commands/,
  )
  const flags = ['--archive', archive, '--pause-activities', '--i-accept-data-loss', '--json']
  t.match(JSON.parse((await cli('recover', '--data-dir', 'c', ...flags)).out), {
    recovered: true,
    archive: { recommended: 'restore', partitions: [{ partition: 1, lostByRecover: 2, lostByRestore: 0 }] },
    warnings: [/A restore loses fewer commands/],
  })

  renameSync(join(folder, 'keys'), join(folder, 'unmounted'))
  const node = await start('c')
  await pay(node, 'o-1')
  await eventually(async () => (await statusOf(node))?.pausedBy === 'restore', 'the activity is paused')
  await t.rejects(node.loadEvents('customer', 'ann', { timeoutMs: 500 }), { retryable: true })
  t.match(await cli('archive', 'skip-erasures', '--data-dir', 'c'), { code: 2, err: /add --yes/ })
  t.match(await cli('archive', 'skip-erasures', '--data-dir', 'c', '--yes'), { code: 0, out: /is available/ })
  t.match(JSON.stringify(await node.loadEvents('customer', 'ann', patient)), 'secret of ann')
  renameSync(join(folder, 'unmounted'), join(folder, 'keys'))
  await node.close()

  await start('c', { archive, aggregates: [order] })
  t.match(await cli('archive', 'confirm-off', '--data-dir', 'c'), {
    code: 0,
    out: `expects the key copy ${keysTo}`,
  })
  t.same(JSON.parse((await cli('archive', 'confirm-off', '--data-dir', 'c', '--json')).out), {
    location: null,
    keyLocation: null,
  })
})
