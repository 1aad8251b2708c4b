// The runner's choice of the files that share a process.
import t from 'tap'
import { findTestFiles, groupFiles, systemParts } from '../support/test-files.ts'

const systemFiles = Object.values(systemParts).flatMap(findTestFiles)

t.test('every file runs once, alone or in a group', async t => {
  for (const files of [systemFiles, findTestFiles('.test.ts')]) {
    const { alone, shared } = groupFiles(files)
    t.strictSame([...alone, ...shared.values()].flat().sort(), files.toSorted())
  }
})

t.test(
  'system tests share a process, except edge tests, the manual, and those that ask for their own',
  async t => {
    const sharing = [...groupFiles(systemFiles).shared.values()].flat()
    t.ok(sharing.includes('test/sim/order.long.ts'))
    t.ok(sharing.includes('test/cli/commands/doctor.system.ts'))
    t.ok(sharing.includes('test/store/sqlite/sqlite-store.slow.ts'))
    t.strictSame(
      sharing.filter(file => /\.edge\.ts$|^test\/manual\/|second-engine/.test(file)),
      [],
    )
  },
)

t.test('a few system tests are spread over several processes', async t => {
  const files = findTestFiles('.long.ts').filter(file => file.startsWith('test/sim/'))
  t.strictSame(groupFiles(files.slice(0, 4)).alone, files.slice(0, 4))
  t.equal(groupFiles(files.slice(0, 8)).shared.size, 4)
})
