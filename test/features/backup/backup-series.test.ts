import { join } from 'node:path'
import t from 'tap'
import { nameBackup } from '../../../src/features/backup/backup-series.ts'
import { directoryOf } from '../../support/directory-of.ts'

t.test('a folder, {date} and {time} make names that tell when', async t => {
  const folder = directoryOf(t)
  const timeMs = Date.parse('2026-12-24T04:05:06.789Z')
  const inFolder = nameBackup(folder, timeMs)
  t.equal(inFolder.file, join(folder, 'glyn-node-2026-12-24-040506.backup'))
  t.ok(inFolder.pattern?.test('glyn-node-2026-12-23-040000.backup'))
  t.notOk(inFolder.pattern?.test('glyn-node-2026-12-23-040000.backup.part'))
  const named = nameBackup(join(folder, 'my.bank-{date}.backup'), timeMs)
  t.equal(named.file, join(folder, 'my.bank-2026-12-24.backup'))
  t.notOk(named.pattern?.test('my_bank-2026-12-23.backup'), 'a dot is a dot')
  t.same(nameBackup(join(folder, 'x.backup'), timeMs), { file: join(folder, 'x.backup'), pattern: null })
  t.throws(() => nameBackup(join(folder, '{date}', 'x'), timeMs), { code: 'INVALID_ARGUMENT' })
})
