import fs, { existsSync, symlinkSync, writeFileSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import {
  removeAfterFailure,
  removeFile,
  removeFileSync,
  removeFolder,
  removeFolderSync,
  removeScratch,
} from '../../src/machine/remove-file.ts'
import { needsJunctions } from '../support/platforms.ts'

/** Replaces both kinds of `unlink` until the end of the test. */
function replaceUnlink(t: Test, unlink: (path: string) => void): void {
  const [{ unlinkSync }, { unlink: unlinkAsync }] = [fs, fs.promises]
  Object.assign(fs, { unlinkSync: unlink })
  Object.assign(fs.promises, { unlink: async (path: string) => unlink(path) })
  syncBuiltinESMExports()
  t.teardown(() => {
    Object.assign(fs, { unlinkSync })
    Object.assign(fs.promises, { unlink: unlinkAsync })
    syncBuiltinESMExports()
  })
}

for (const remove of [removeFile, removeFileSync]) {
  t.test(`${remove.name} deletes a file, accepts a missing one, and refuses a folder`, async t => {
    const folder = t.testdir({ 'Zoë Müller': 'rows', kept: { file: '' } })
    await remove(join(folder, 'Zoë Müller'))
    await remove(join(folder, 'missing', 'file'))
    await t.rejects(async () => remove(join(folder, 'kept')), { syscall: 'unlink' })
    t.same(fs.readdirSync(folder), ['kept'])
  })

  t.test(`${remove.name} fails if the deletion had no effect`, async t => {
    const path = join(t.testdir({ file: 'rows' }), 'file')
    replaceUnlink(t, () => {})
    await t.rejects(async () => remove(path), { code: 'EIO', message: /still exists after its deletion/ })
  })

  t.test(`${remove.name} accepts a new file of another process under the same name`, async t => {
    const folder = t.testdir({ file: 'old', other: 'new' })
    replaceUnlink(t, path => fs.renameSync(join(folder, 'other'), path))
    await remove(join(folder, 'file'))
    t.equal(fs.readFileSync(join(folder, 'file'), 'utf8'), 'new')
  })
}

for (const remove of [removeFolder, removeFolderSync, removeScratch])
  t.test(`${remove.name} deletes a tree, but not the target of a link`, needsJunctions(), async t => {
    const folder = t.testdir({ tree: { inner: { file: '' } }, target: { file: '' } })
    symlinkSync(join(folder, 'target'), join(folder, 'tree', 'link'), 'junction')
    await remove(join(folder, 'tree'))
    t.same(fs.readdirSync(folder), ['target'])
    t.ok(existsSync(join(folder, 'target', 'file')))
  })

t.test('a failed clean-up does not hide the error that caused it', async t => {
  const path = join(t.testdir(), 'backup.part')
  writeFileSync(path, '')
  replaceUnlink(t, () => {
    throw new Error('EBUSY')
  })
  for (const error of [new Error('the disk is full'), new DOMException('the disk is full')]) {
    await removeAfterFailure(path, error)
    t.equal(error.message, `the disk is full. The incomplete ${path} could not be removed (EBUSY). Delete it`)
  }
  t.equal(removeScratch(path), false)
})
