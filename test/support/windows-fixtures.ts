// Adapts `t.testdir()` to Windows. Every test loads this file through test/node_modules/tap.
import { hash } from 'node:crypto'
import { dirname, join } from 'node:path'
import { TestFixtures } from '@tapjs/fixture'

/** SQLite cannot open a path of more than 260 characters there, and tap names a folder after the titles of its test. */
const folderLengthMax = 150

const { testdir } = TestFixtures.prototype
TestFixtures.prototype.testdir = function (this: TestFixtures, content): string {
  if (process.platform === 'win32') {
    // tap would delete the folder before the teardowns have closed its files, which Windows refuses. The next run empties it.
    this.saveFixture = true
    const name = this.testdirName
    if (name.length > folderLengthMax)
      this.testdirName = join(dirname(name), hash('sha256', name).slice(0, 16))
  }
  return testdir.call(this, content)
}
