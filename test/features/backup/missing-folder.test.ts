// A backup reports a missing folder only if that is why it failed.
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { saveBackup } from '../../../src/features/backup/save-backup.ts'
import { createFolder } from '../../support/memory-io.ts'

t.test('a missing folder is reported, but does not hide another failure', async t => {
  const folder = await createFolder(t)
  async function* source() {
    yield new Uint8Array()
    rmSync(folder, { recursive: true })
    throw new Error('the node is down')
  }
  const save = () => saveBackup(source(), join(folder, 'backup'), { signal: new AbortController().signal })
  await t.rejects(save(), { message: 'the node is down' })
  await t.rejects(save(), { code: 'INVALID_ARGUMENT', message: 'its folder is missing' })
})
