// The example of docs/timers.md passes the test that the page shows.
import { execFile } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { directoryOf } from '../../support/directory-of.ts'
import { root, snippetsOf } from '../../support/snippets.ts'
import { withoutTapHooks } from '../../support/without-tap-hooks.ts'

t.test('the seat of docs/timers.md is released, however late', async t => {
  const folder = directoryOf(t)
  for (const { file, text } of snippetsOf('docs/timers.md')) {
    if (file === null) continue
    mkdirSync(dirname(join(folder, file)), { recursive: true })
    writeFileSync(join(folder, file), text)
  }
  const hooks = join(root, 'test', 'support', 'resolve-glyn-node.ts')
  const args = ['--import', hooks, '--test-reporter=tap', join(folder, 'seat-hold.test.ts')]
  const { stdout } = await promisify(execFile)(...withoutTapHooks(process.execPath, args))
  t.match(stdout, /^# pass 1$/m)
})
