import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import t from 'tap'

t.setTimeout(240_000)

const sim = (flags: string) =>
  spawnSync(process.execPath, [join(import.meta.dirname, 'run.ts'), ...flags.split(' ')], {
    encoding: 'utf8',
    timeout: 200_000,
  })

t.test('`--minutes` finishes the running seed when the time is up, and starts no other', async t => {
  const { status, stdout } = sim('--minutes 0.00001 --from 1 --jobs 1 --world replacement')
  t.match(stdout, /^1 seeds, 0 failed, \d+ commands accepted/m)
  t.equal(status, 0)
})

t.test('`--minutes` needs a number', async t => {
  t.match(sim('--minutes 1h'), { status: 2, stderr: '--minutes is 1h; allowed: a number above 0' })
})
