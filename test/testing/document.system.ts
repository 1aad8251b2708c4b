// The tests of examples/testing, which docs/build/testing.md quotes, run as they are.
import { execFile } from 'node:child_process'
import { cpSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { directoryOf } from '../support/directory-of.ts'
import { root } from '../support/snippets.ts'
import { withoutTapHooks } from '../support/without-tap-hooks.ts'

t.test('docs/build/testing.md: given, when, then', async t => {
  const folder = directoryOf(t)
  cpSync(join(root, 'config'), join(folder, 'config'), { recursive: true })
  const examples = join('examples', 'testing')
  cpSync(join(root, examples), join(folder, examples), { recursive: true })
  const files = readdirSync(join(folder, examples)).flatMap(name =>
    name.endsWith('.test.ts') ? join(examples, name) : [],
  )
  t.equal(files.length, 3)

  const hooks = join(root, 'test', 'support', 'resolve-glyn-node.ts')
  for (const file of files) {
    const args = ['--import', hooks, '--test-reporter=tap', join(folder, file)]
    const { stdout } = await promisify(execFile)(...withoutTapHooks(process.execPath, args)).catch(
      (error: { readonly stdout: string }) => error,
    )
    t.match(stdout, /^# fail 0$/m, stdout)
    t.match(stdout, /^# pass [1-9]/m, file)
  }
})
