// A data directory that the operator has made is closed to other accounts before it gets any data.
import { chmodSync, chownSync, statSync } from 'node:fs'
import t, { type Test } from 'tap'
import { lockDirectory } from '../../src/store/directory-lock.ts'
import { ordinaryUser } from '../support/as-ordinary-user.ts'

function modeAfterLock(t: Test, mode: number, files = {}): string {
  const directory = t.testdir(files)
  chmodSync(directory, mode)
  lockDirectory(directory).release()
  return (statSync(directory).mode & 0o7777).toString(8)
}

const options = { skip: process.platform === 'win32' && 'Windows has no file modes' }

t.test('an empty directory is closed', options, async t => {
  t.equal(modeAfterLock(t, 0o755), '700')
  t.equal(modeAfterLock(t, 0o755, { 'lost+found': {} }), '700')
  t.equal(modeAfterLock(t, 0o2775), '2770', 'the group of a volume keeps its access')
})

t.test('a directory that others may use keeps its mode', options, async t => {
  t.equal(modeAfterLock(t, 0o755, { 'package.json': '{}' }), '755')
  t.equal(modeAfterLock(t, 0o1777), '1777')
})

const asRoot = {
  skip: process.geteuid?.() !== 0 && "only root can change the mode of another account's directory",
}

t.test("root leaves the mode of another account's directory alone", asRoot, async t => {
  const directory = t.testdir()
  chmodSync(directory, 0o755)
  chownSync(directory, ordinaryUser, ordinaryUser)
  lockDirectory(directory).release()
  t.equal((statSync(directory).mode & 0o7777).toString(8), '755')
})
