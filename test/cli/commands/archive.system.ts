// `archive sync`, `archive repair` and `archive delete-keys`, and what `status` and `forget` say about the key copy.
import { mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t from 'tap'
import { graceMs } from '../../../src/api/timeouts.ts'
import { withPostponedTimers } from '../../client/postponed-timers.ts'
import { customer, note } from '../../features/archive/customers.ts'
import { serveNode } from '../../features/backup/served-node.ts'
import { directoryOf } from '../../support/directory-of.ts'
import { runCli } from '../../support/memory-io.ts'

const folder = directoryOf(t)
const [archive = '', keys = ''] = ['archive', 'keys'].map(name => {
  mkdirSync(join(folder, name))
  return pathToFileURL(join(folder, name)).href
})
const cli = (...args: string[]) => runCli(folder, args)
const { node, close } = await serveNode(t, join(folder, 'data'), {
  aggregates: [customer],
  archive,
  keysTo: keys,
})

t.test('sync returns when everything so far can be restored', async t => {
  await note(node, 'ann')
  t.match(await cli('archive', 'sync'), { code: 0, out: `Everything so far is archived in ${archive}.` })
  await note(node, 'bob')
  t.match(JSON.parse((await cli('archive', 'sync', '--json')).out), { location: archive, keyLocation: keys })
  t.match(JSON.parse((await cli('backup', 'verify', archive, '--json')).out), { events: 2 })
  t.match((await cli('status')).out, new RegExp(`keys +${keys}: copied .* ago`))
})

t.test('repair rewrites a damaged object', async t => {
  // The background verification reads the first object soon after the start, and could repair it before the command does.
  // So the test damages the second object, once a third one follows it.
  await note(node, 'cem')
  await node.archive.sync()
  const series = join(folder, 'archive', node.clusterId, '0001')
  const path = join(series, readdirSync(series).sort()[1] ?? '')
  const bytes = readFileSync(path)
  bytes.writeUInt8(bytes.readUInt8(bytes.length - 10) ^ 1, bytes.length - 10)
  writeFileSync(path, bytes)
  t.match(await cli('archive', 'repair'), {
    code: 0,
    out: /1 repaired, 0 still damaged\nrepaired .*0000000002/,
  })
  t.match(JSON.parse((await cli('archive', 'repair', '--json')).out), { repaired: [], damaged: [] })
  t.equal((await cli('backup', 'verify', archive)).code, 0)
})

t.test('while the key location is gone, forget is pending and sync fails', async t => {
  renameSync(join(folder, 'keys'), join(folder, 'unmounted'))
  const pending = await withPostponedTimers(
    delayMs => delayMs === 1100 + graceMs,
    () => cli('forget', 'ann', '--yes', '--timeout', '1100ms'),
  )
  t.match(pending, {
    code: 4,
    out: `key copy ${keys}: pending, because`,
  })
  t.match(await cli('archive', 'sync', '--timeout', '1s'), { code: 4 })
  renameSync(join(folder, 'unmounted'), join(folder, 'keys'))
  t.match(await cli('forget', 'ann', '--yes'), { code: 0, out: `key copy ${keys}: the keys are removed` })
})

t.test('delete-keys deletes the keys of the named cluster, and only when that is confirmed', async t => {
  await close()
  const count = (): number => readdirSync(join(folder, 'keys', node.clusterId, 'keys')).length
  t.match(await cli('archive', 'delete-keys', keys, '--cluster', node.clusterId), {
    code: 2,
    err: 'add --yes',
  })
  t.match(await cli('archive', 'delete-keys', keys, '--cluster', 'other', '--yes'), {
    code: 5,
    err: `It has the keys of cluster ${node.clusterId} (last written `,
  })
  t.ok(count() > 0)
  t.match(await cli('archive', 'delete-keys', keys, '--cluster', node.clusterId, '--yes'), {
    code: 0,
    out: 'are deleted',
  })
  t.equal(count(), 0)
})

t.test('a cluster without an archive says so', async t => {
  await serveNode(t, join(folder, 'plain'))
  for (const command of ['sync', 'repair'])
    t.match(await cli('archive', command, '--data-dir', 'plain'), { code: 2, err: 'runs without an archive' })
})
