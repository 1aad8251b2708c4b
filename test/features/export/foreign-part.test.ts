// Exports and backups write `<file>.part`, which may be the name of a user's own file.

import { existsSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { saveBackup } from '../../../src/features/backup/save-backup.ts'
import { exportToFile, exportToSqlite } from '../../../src/features/export/index.ts'
import { assertPrivate, needsPosix } from '../../support/platforms.ts'
import { bytesOf, pieces, signal } from '../backup/some-backup.ts'
import { someEvents, sourceOf } from './some-events.ts'

const source = sourceOf(someEvents({ commands: 2 }))
const all = { from: '', types: null, signal }
const writers = {
  ndjson: file => exportToFile(source, file, { ...all, format: 'ndjson' }),
  cloudevents: file => exportToFile(source, file, { ...all, format: 'cloudevents' }),
  sqlite: file => exportToSqlite(source, file, all),
  backup: async file => await saveBackup(pieces(await bytesOf()), file, { signal }),
}
const refusal = { code: 'INVALID_ARGUMENT', message: /\.part is not part of .*Move it away/ }

for (const [name, write] of Object.entries(writers)) {
  t.test(`${name}: a foreign file is left alone`, async t => {
    const folder = t.testdir({ 'notes.part': '{"my":"notes"}\n' })
    await t.rejects(write(join(folder, 'notes')), refusal)
    t.equal(readFileSync(join(folder, 'notes.part'), 'utf8'), '{"my":"notes"}\n')
  })

  t.test(`${name}: a link is left alone`, needsPosix('symbolic links for ordinary users'), async t => {
    const folder = t.testdir()
    symlinkSync(join(folder, 'target'), join(folder, 'link.part'))
    await t.rejects(write(join(folder, 'link')), refusal)
    t.notOk(existsSync(join(folder, 'target')))
  })

  t.test(`${name}: its own partial file is replaced by a private one`, async t => {
    const whole = join(t.testdir(), 'whole')
    await write(whole)
    for (const bytes of [
      ...[0, 5, 80].map(length => readFileSync(whole).subarray(0, length)),
      Buffer.alloc(100),
    ]) {
      const file = `${whole}-${bytes.length}`
      writeFileSync(`${file}.part`, bytes, { mode: 0o644 })
      await write(file)
      assertPrivate(t, file)
    }
  })
}
