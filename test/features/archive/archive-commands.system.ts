// A node on the real clock archives to a folder, and the command line verifies and restores that archive.
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { pathToFileURL } from 'node:url'
import t from 'tap'
import { directoryOf } from '../../support/directory-of.ts'
import { eventually } from '../../support/eventually.ts'
import { runCli } from '../../support/memory-io.ts'
import { serveNode } from '../backup/served-node.ts'

t.test('a user starts a node with an archive, and restores it', { timeout: 240_000 }, async t => {
  const folder = directoryOf(t)
  const place = join(folder, 'archive')
  const archive = pathToFileURL(place).href
  mkdirSync(place)
  const { node, close } = await serveNode(t, join(folder, 'data'), { archive })
  const add = (id: string) => node.execute('counter', id, { type: 'Add', data: { by: 1 } })
  await add('a')
  const added = new Date().toISOString()
  const complete = async () => (await node.status()).archive?.completeUntil ?? ''
  await eventually(async () => (await complete()) > added, 'it is copied')
  const before = new Date().toISOString()
  await add('b')
  const after = new Date().toISOString()
  await eventually(async () => (await complete()) > after, 'the rest, too')
  t.match(
    (await runCli(folder, ['status', '--data-dir', 'data'])).out,
    /^archive {4}file:.*: restore point of /m,
  )
  await close()

  const run = async (...args: string[]) => await runCli(folder, args)
  t.match(await run('restore', archive, '--data-dir', 'new', '--json'), { code: 0, out: /"events":2,/ })
  t.match(await run('restore', archive, '--data-dir', 'old', '--at', before, '--json'), {
    out: /"events":1,/,
  })
  t.match(await run('restore', archive, '--data-dir', 'x', '--at', '2020-01-01'), {
    code: 5,
    err: /no restore point/,
  })
  t.match(await run('restore', archive, '--data-dir', 'x', '--at', '2020-13-01'), { code: 2, err: /at is/ })
  t.match(await run('restore', relative(folder, place), '--data-dir', 'by-path', '--json'), {
    code: 0,
    out: new RegExp(`"events":2,.*--archive .?${RegExp.escape(archive)}`),
  })
  t.match(await run('backup', 'verify', place), { code: 0, out: /is intact: .* entries/ })
  t.match(await run('backup', 'verify', archive), { code: 0, out: /is intact: .* entries/ })
  const [cluster = ''] = readdirSync(place).filter(name => !name.startsWith('.'))
  const again = await serveNode(t, join(folder, 'new'), { archive })
  t.equal((await again.node.loadAggregate('counter', 'b')).sequence, 1)
  await again.close()

  const last = join(
    place,
    cluster,
    '0001',
    readdirSync(join(place, cluster, '0001'))
      .sort()
      .at(-1) ?? '',
  )
  const bytes = readFileSync(last)
  writeFileSync(last, bytes.fill(0, bytes.length - 30, bytes.length - 10))
  t.match(await run('backup', 'verify', archive, '--cluster', cluster), { code: 1, err: /damaged|checksum/ })
})
