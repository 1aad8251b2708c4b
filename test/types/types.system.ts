// The public types accept correct programs and refuse wrong ones. The other files in this folder are those programs.
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import t from 'tap'
import { checkout } from '../support/test-files.ts'

t.test(
  'the programs compile, and each line with @ts-expect-error is refused',
  { timeout: 120_000 },
  async t => {
    const compiler = join(checkout, 'node_modules/typescript/bin/tsc')
    const { status, stdout, stderr } = spawnSync(process.execPath, [compiler, '-p', import.meta.dirname], {
      encoding: 'utf8',
    })
    t.strictSame({ status, stdout, stderr }, { status: 0, stdout: '', stderr: '' })
  },
)
