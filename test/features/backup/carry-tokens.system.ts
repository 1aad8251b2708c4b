// `restore --tokens-from` copies the access tokens of an old node, which may still be running.
import { cpSync, existsSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { hashOfToken } from '../../../src/api/access/tokens-api.ts'
import { directoryOf } from '../../support/directory-of.ts'
import { runCli } from '../../support/memory-io.ts'
import { serveNode } from './served-node.ts'

const folder = directoryOf(t)
const add = { type: 'Add', data: { by: 1 } }
const restore = (directory: string, ...flags: string[]) =>
  runCli(folder, ['restore', 'all.backup', '--data-dir', directory, ...flags])

const first = await serveNode(t, join(folder, 'old'))
await first.node.tokens.create('leaked', { may: ['operate'] })
await first.close()
cpSync(first.dataDir, join(folder, 'stale'), { recursive: true })
const { node: old } = await serveNode(t, first.dataDir)
await old.execute('counter', 'c-1', add)
await writeFile(join(folder, 'all.backup'), old.backup())
const shop = await old.tokens.create('shop', { may: ['query balance'], expires: '2999-01-01T00:00:00Z' })
await old.tokens.allow('shop', ['events'])
await old.tokens.revoke('leaked')

t.test('the new cluster has the current tokens of a running node, and can change them', async t => {
  t.match(await restore('new', '--tokens-from', 'old'), { code: 0, out: /\nAccess tokens: shop\n/ })
  const served = await serveNode(t, join(folder, 'new'))
  t.strictSame(await served.node.tokens.list(), await old.tokens.list())
  t.equal(served.node.accessTokens().get('shop')?.hash, hashOfToken(shop.token))
  await served.node.tokens.create('admin', { may: ['operate'] })
  await served.node.tokens.revoke('shop')
  await served.close()
  const { node } = await serveNode(t, served.dataDir)
  t.match(await node.tokens.list(), [{ name: 'admin' }])
})

t.test('without the flag, the output says that there are none', async t => {
  t.match((await restore('plain')).out, 'Access tokens are in no backup. Create them again')
})

t.test('a directory that is older than the backup gets a warning', async t => {
  const { out } = await restore('revived', '--tokens-from', 'stale', '--json')
  t.match(JSON.parse(out), { accessTokens: ['leaked'], warnings: [/revoked since is valid again/] })
})

t.test('the directory of another cluster, or of none, is refused', async t => {
  await serveNode(t, join(folder, 'other'))
  t.match(
    (await restore('refused', '--tokens-from', 'other')).err,
    /it belongs to cluster .* but the backup is of/,
  )
  t.notOk(existsSync(join(folder, 'refused', 'glyn.db')))
  t.match((await restore('nothing', '--tokens-from', 'missing')).err, /missing: it holds no cluster/)
  t.notOk(existsSync(join(folder, 'nothing')))
})
