// `glyn-node restore --regroup` with real files: its output, its refusals, and a kill in the middle.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { encodeBackup } from '../../../src/features/backup/index.ts'
import { directoryOf } from '../../support/directory-of.ts'
import { eventually } from '../../support/eventually.ts'
import { executable } from '../../support/executable.ts'
import { runCli } from '../../support/memory-io.ts'
import { serveNode } from '../backup/served-node.ts'
import { historyOf, idsOf, plain, run } from './shop.ts'

const folder = directoryOf(t)
const restore = (dataDir: string, ...flags: string[]) =>
  runCli(folder, ['restore', 'shop.backup', '--data-dir', dataDir, ...flags])

function writeConfig(name: string, source: string): void {
  mkdirSync(join(folder, name, 'aggregates'), { recursive: true })
  writeFileSync(join(folder, name, 'aggregates/order.mjs'), source)
}
writeConfig(
  'config',
  "export default { type: 'order', grouped: true, emptyState: {}, handle: (_, c) => c, apply: s => s }",
)
writeConfig('broken', 'export default {')

const old = await serveNode(t, join(folder, 'old'), {
  partitions: 4,
  aggregates: [plain('order'), plain('note')],
})
for (const id of idsOf(12)) await run(old.node, 'order', id, 'Placed')
await run(old.node, 'note', 'n', 'Noted')
const before = await historyOf(old.node)
await runCli(folder, ['backup', 'shop.backup', '--data-dir', 'old'])

t.test('a rehearsal prints the duration, the events per partition, and what may be missing', async t => {
  const { code, out } = await restore('trial', '--regroup', 'config', '--partitions', '3')
  t.equal(code, 0)
  t.match(
    out,
    /regrouped and verified in .*: 3 partitions \(was 4\)\n {2}events per partition: \d+ \d+ \d+\n/,
  )
  t.match(
    out,
    '  order: `grouped: true` (was `grouped: false`)\n  without code, so their groups stay: note\n',
  )
  t.match(out, /WARNING: Writes were not stopped for this backup/)
  t.match(out, /start it with: .* --data-dir trial --config config/)
  t.notOk(existsSync(join(folder, 'trial/regrouping.spool')))
  const { node } = await serveNode(t, join(folder, 'trial'), {
    partitions: 3,
    aggregates: [plain('order', { grouped: true })],
  })
  t.same(await historyOf(node), before)
  t.match(await run(node, 'order', 't1/o1', 'Paid'), { sequence: 2 })
})

t.test('a backup of stopped writes needs no warning, and the new cluster accepts commands', async t => {
  t.match(await runCli(folder, ['stop-writes', '--data-dir', 'old']), { code: 0 })
  await runCli(folder, ['backup', 'last.backup', '--data-dir', 'old'])
  const { out } = await runCli(folder, [
    'restore',
    'last.backup',
    '--data-dir',
    'new',
    '--regroup',
    'config',
    '--json',
  ])
  t.match(JSON.parse(out), {
    cluster: { partitions: 4 },
    regrouped: { wereWritesStopped: true, durationMs: Number },
  })
  t.same(JSON.parse(out).warnings, [])
  const { node } = await serveNode(t, join(folder, 'new'), {
    partitions: 4,
    aggregates: [plain('order', { grouped: true })],
  })
  t.match(await run(node, 'order', 't1/o1', 'Paid'), { sequence: 2 })
})

t.test('--partitions alone keeps all groups', async t => {
  const { regrouped } = JSON.parse((await restore('one', '--partitions', '1', '--json')).out)
  t.same([regrouped.eventsPerPartition, regrouped.changedGroups], [[13], []])
})

t.test('a number of partitions in glyn.yaml is not dropped in silence', async t => {
  writeConfig('single', readFileSync(join(folder, 'config/aggregates/order.mjs'), 'utf8'))
  writeFileSync(join(folder, 'single/glyn.yaml'), 'partitions: 1\n')
  t.match(await restore('chosen', '--regroup', 'single'), {
    code: 2,
    err: /partitions is 1 in the glyn.yaml of single, and 4 in the backup. Add --partitions 1 .* --partitions 4/,
  })
  t.match(await restore('chosen', '--regroup', 'single', '--partitions', '2'), {
    code: 0,
    out: 'write `partitions: 2` into glyn.yaml',
  })
  writeFileSync(join(folder, 'single/glyn.yaml'), 'partitions: 4\n')
  t.match(await restore('same', '--regroup', 'single'), { code: 0 })
})

t.test('bad input is refused before anything is created', async t => {
  for (const [flags, err] of [
    [['--regroup', 'broken'], /its file does not load: .*order\.mjs/],
    [['--regroup', 'missing'], /has no aggregates/],
    [['--partitions', '0'], /--partitions is "0"; allowed/],
    [['--partitions', '1025'], /--partitions is "1025"; allowed/],
    [['--regroup', 'config', '--skip-damaged'], /cannot be combined with --skip-damaged/],
  ]) {
    const result = await restore('refused', ...flags)
    t.match(result.err, err)
    t.not(result.code, 0)
  }
  t.notOk(existsSync(join(folder, 'refused')))
})

t.test('a backup without a restore point is refused', async t => {
  const cluster = { clusterId: 'old', topic: 'test', scope: 'default', partitions: 1, replicas: 1 }
  const header = {
    version: 1,
    cluster,
    token: '1:0',
    takenAt: new Date().toISOString(),
    nodeVersion: '0.3.0',
  }
  writeFileSync(
    join(folder, 'early.backup'),
    Buffer.concat(await Array.fromAsync(encodeBackup(header, [], new Map([[1, 0]])))),
  )
  const { err } = await runCli(folder, [
    'restore',
    'early.backup',
    '--data-dir',
    'early',
    '--partitions',
    '2',
  ])
  t.match(err, /cannot be regrouped, because it has no restore point/)
})

t.test('after a kill, no node starts on the directory, and the same command starts over', async t => {
  const args = ['restore', '-', '--data-dir', 'killed', '--regroup', 'config']
  const child = spawn(process.execPath, [executable, ...args], {
    cwd: folder,
    stdio: ['pipe', 'ignore', 'ignore'],
  })
  child.stdin.write(readFileSync(join(folder, 'shop.backup')).subarray(0, -1))
  await eventually(() => existsSync(join(folder, 'killed/regrouping.spool')), 'the history is spooled')
  child.kill('SIGKILL')
  await once(child, 'exit')
  await t.rejects(serveNode(t, join(folder, 'killed')), { message: /restore/ })
  t.match(await restore('killed', '--regroup', 'config'), { code: 0 })
  t.notOk(readdirSync(join(folder, 'killed')).includes('regrouping.spool'))
})
