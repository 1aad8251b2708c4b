import { chmodSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { checkPermissions } from '../../src/offline/doctor/doctor-files.ts'
import { onPlatform } from '../support/on-platform.ts'

t.test('on Windows, doctor judges no file modes, and says who can read the keys', async t => {
  const dataDirectory = t.testdir({ 'identity.key': '' })
  chmodSync(join(dataDirectory, 'identity.key'), 0o666)
  onPlatform(t, 'win32')
  t.match(checkPermissions({ dataDirectory }), [
    { state: 'ok', text: /every user who can read this folder can read its keys/ },
    { state: 'ok' },
  ])
})
