// On Windows, the folder of a test must have a short path, and must outlast the files that are open in it.
import { existsSync, rmSync } from 'node:fs'
import { basename } from 'node:path'
import t from 'tap'
import { onPlatform } from '../support/on-platform.ts'

t.test('on Windows, a folder has a short name, and still exists during the teardown', async t => {
  onPlatform(t, 'win32')
  const seen = {}
  await t.test('a long title '.repeat(12), async t => {
    const folder = t.testdir()
    t.teardown(() => {
      Object.assign(seen, { length: basename(folder).length, exists: existsSync(folder) })
      rmSync(folder, { recursive: true, force: true })
    })
  })
  t.strictSame(seen, { length: 16, exists: true })
})
