// A backup of a cluster whose only copy of old events is in a damaged archive lacks only the damaged range, and says so.
import { readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { nameBackup, pruneBackups } from '../../../src/features/backup/backup-series.ts'
import { verifyBackup } from '../../../src/features/backup/save-backup.ts'
import { gather } from '../../support/gather.ts'
import { createFolder, runCli } from '../../support/memory-io.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { add, aggregates, archive, archived, startRestored } from './restore-scenes.ts'

const quarantined = { code: 'AGGREGATE_QUARANTINED', message: /glyn-node lost-events accept/ }

t.setTimeout(300_000)

t.test('with --archive-alone, one bad bit does not stop a backup', async t => {
  const folder = await createFolder(t)
  const total = 200
  await onVirtualTime(t, async world => {
    const bucket = world.bucket(archive)
    const options = { aggregates, archive, compressAfter: 0, keepLocalMs: 1000, archiveAlone: true }
    const pace = { blocks: { charactersMin: 600 }, newestEntries: 0 }
    const node = await world.start('a', options, pace)
    await world.start('b', options, pace)
    await world.start('c', options, pace)
    await world.untilVoters(node, 3)
    await archived(world)
    const save = async (name: string): Promise<void> =>
      writeFileSync(join(folder, name), Buffer.concat(await gather(node.backup())))
    await save('2026-01-01.backup')
    for (let count = 0; count < total; count += 1) await add(node, `n-${count % 10}`, 'x'.repeat(600))
    const { object } = await archived(world)
    for (let round = 0; round < 3; round += 1) {
      for (let count = 0; count < 10; count += 1) await add(node, `n-${count}`)
      await archived(world)
    }
    for (const one of world.nodes())
      await world.until(
        async () => ((await one.status()).archive?.left?.entries ?? 0) > 0.9 * total,
        'events are offloaded',
      )
    bucket.fault = () => Promise.reject(new Error('the bucket is down'))
    await t.rejects(save('outage.backup'), { code: 'UNAVAILABLE' }, 'an outage is not a loss')
    bucket.fault = undefined
    bucket.flipBit(object, (bucket.objects.get(object)?.length ?? 0) - 40)
    const callsBefore = bucket.calls.length
    await save('2026-01-02.backup')
    t.ok(
      bucket.calls.length - callsBefore < 300,
      `${bucket.calls.length - callsBefore} calls: the damaged object is not searched once per block`,
    )
    world.kill('c')
    await world.advance(10_000)
    await save('2026-01-03.backup')
  })
  for (const file of ['2026-01-02.backup', '2026-01-03.backup']) {
    t.match(await runCli(folder, ['backup', 'verify', file]), {
      code: 1,
      err: /intact but incomplete.*partition 2, indexes/s,
    })
    t.match(await runCli(folder, ['restore', file, '--data-dir', 'refused']), {
      code: 1,
      err: /add --skip-damaged/,
    })
  }
  const { out } = await runCli(folder, [
    'restore',
    '2026-01-02.backup',
    '--data-dir',
    'new',
    '--skip-damaged',
    '--json',
  ])
  const report = JSON.parse(out) as { lostRanges: { partition: number }[]; quarantined: { id: string }[] }
  t.strictSame(
    [...new Set(report.lostRanges.map(({ partition }) => partition))],
    [2],
    'the intact frame of the damaged object is used',
  )
  const node = await startRestored(t, folder, 'new')
  for (let count = 0; count < 10; count += 1) {
    const id = `n-${count}`
    if (report.quarantined.some(one => one.id === id)) await t.rejects(add(node, id), quarantined)
    else t.match(await add(node, id), { sequence: total / 10 + 4 })
  }

  const file = join(folder, '2026-01-03.backup')
  const pattern = nameBackup(join(folder, '{date}.backup'), 0).pattern ?? /^$/
  await pruneBackups({ file, pattern }, { keep: 1, newest: await verifyBackup(file) })
  t.strictSame(
    readdirSync(folder).filter(name => name.endsWith('.backup')),
    ['2026-01-01.backup', '2026-01-03.backup'],
    '--keep spares the last complete backup',
  )
})
