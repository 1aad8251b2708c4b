// Recurring backups of a real node: old ones are pruned, and the cluster records when the last one was made.
import { copyFileSync, mkdirSync, readdirSync, readFileSync, utimesSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { isSeq, parseAllDocuments } from 'yaml'
import { directoryOf } from '../../support/directory-of.ts'
import { eventually } from '../../support/eventually.ts'
import { runCli } from '../../support/memory-io.ts'
import { serveNode } from './served-node.ts'

t.test('every night', { timeout: 120_000 }, async t => {
  const folder = directoryOf(t)
  const backups = join(folder, 'backups')
  mkdirSync(backups)
  const served = await serveNode(t, join(folder, 'data'))
  const run = async (...args: string[]) => {
    const { code, out, err } = await runCli(folder, ['backup', ...args, '--data-dir', 'data', '--json'])
    return {
      code,
      err,
      summary: code === 0 ? (JSON.parse(out) as { file: string; removed: string[] }) : null,
    }
  }
  t.equal((await served.node.status()).cluster.lastBackup, null)

  t.equal((await run('fixed.backup')).code, 0)
  const again = await run('fixed.backup')
  t.equal(again.code, 2)
  t.match(again.err, /already exists.*\{date\}.*folder/)
  t.match((await run('fixed.backup', '--keep', '3')).err, /--keep needs an existing folder/)
  t.match((await run('backups', '--keep', 'all')).err, /--keep is all; allowed: a whole number from 1/)

  const first = await run('backups/bank-{time}.backup', '--keep', '2')
  t.match(first.summary, { removed: [] })
  const made = first.summary?.file ?? ''
  // Earlier nights: what has another name, or is no backup of this cluster, is nobody's business.
  for (const name of ['bank-000001.backup', 'bank-000002.backup', 'other-000001.backup'])
    copyFileSync(made, join(backups, name))
  writeFileSync(join(backups, 'bank-000003.backup'), 'notes of somebody')
  // One process was killed yesterday, and another one is at work.
  for (const name of ['bank-000005.backup.part', 'bank-000006.backup.part'])
    writeFileSync(join(backups, name), readFileSync(made).subarray(0, -9))
  utimesSync(join(backups, 'bank-000005.backup.part'), 0, 0)
  // Another was killed before the node had sent anything.
  writeFileSync(join(backups, 'bank-000007.backup.part'), '')
  utimesSync(join(backups, 'bank-000007.backup.part'), 0, 0)
  const other = await serveNode(t, join(folder, 'other'))
  t.equal((await runCli(folder, ['backup', 'backups/bank-000004.backup', '--data-dir', 'other'])).code, 0)
  await other.close()

  // Two backups of one second would have one name.
  const timeOfDay = (): string => new Date().toISOString().slice(11, 19).replaceAll(':', '')
  await eventually(() => timeOfDay() !== made.slice(-13, -7), 'the next second has begun')
  const second = await run('backups/bank-{time}.backup', '--keep', '1')
  t.equal(second.code, 0, second.err)
  const left = readdirSync(backups).sort()
  t.strictSame(
    left,
    [
      'bank-000003.backup',
      'bank-000004.backup',
      'bank-000006.backup.part',
      'other-000001.backup',
      (second.summary?.file ?? '').slice(-18),
    ].sort(),
  )
  t.match(second.err, /bank-000003.backup was kept: .*does not have the header of a glyn-node backup/)
  t.equal(second.summary?.removed.length, 5)

  const { lastBackup } = (await served.node.status()).cluster
  t.ok(Date.now() - Date.parse(lastBackup ?? '') < 60_000, 'the cluster knows of it')
  await t.rejects(
    served.node.noteBackup({ cluster: 'another', takenAt: new Date().toISOString(), isRepeated: true }),
    { code: 'CLUSTER_MISMATCH' },
  )
  await served.close()
  const restarted = await serveNode(t, join(folder, 'data'))
  t.equal((await restarted.node.status()).cluster.lastBackup, lastBackup, 'also after a restart')
  await restarted.close()
})

t.test('what the timers of deploy/ run is a command that this release has', async t => {
  const root = fileURLToPath(new URL('../../..', import.meta.url))
  const read = (name: string): string => readFileSync(join(root, 'deploy', name), 'utf8')
  const [, ofUnit = ''] =
    /^ExecStart=\/usr\/bin\/env glyn-node (.+)$/m.exec(read('glyn-node-backup.service')) ?? []
  const job = parseAllDocuments(read('kubernetes-backup.yaml')).at(-1)
  const ofJob = job?.getIn(['spec', 'jobTemplate', 'spec', 'template', 'spec', 'containers', 0, 'args'])
  const words = (isSeq(ofJob) ? (ofJob.toJSON() as string[]) : []).join(' ')
  const folder = directoryOf(t)
  const served = await serveNode(t, join(folder, 'data'))
  for (const [place, text] of [ofUnit, words.replace(/ --url.*/, '')].entries()) {
    const backups = join(folder, `backups-${place}`)
    mkdirSync(backups)
    const args = text.split(' ').map(word => (word.startsWith('/') ? backups : word))
    const { code, err } = await runCli(folder, [...args, '--data-dir', 'data'])
    t.equal(code, 0, `${text}: ${err}`)
    t.equal(readdirSync(backups).length, 1)
  }
  await served.close()
})
