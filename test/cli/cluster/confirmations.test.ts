// On a terminal, `leave` and `settings` ask before a risky change, unless `--yes` answers.
import { Readable } from 'node:stream'
import t from 'tap'
import { createServedWorld } from '../../support/served-world.ts'

const sayingNo = () => ({ isTTY: true, stdin: Object.assign(Readable.from(['n\n']), { isTTY: true }) })

t.test('a change that the user declines is made with --yes', async t => {
  const { start, advance, cli } = await createServedWorld(t)
  const options = { partitions: 1, archive: 's3://archive', compressAfter: 0 }
  await start('a', { ...options, keepLocalMs: 60_000 })
  await start('keeper', options)
  await advance(15_000)
  for (const line of ['settings placement=ring --data-dir a', 'leave --data-dir keeper']) {
    t.match(await cli(line, sayingNo()), { code: 2, err: /Continue\? \[y\/N\].*you did not confirm/s }, line)
    t.match(await cli(`${line} --yes`, sayingNo()), { code: 0, err: /^(?!.*Continue\?)/s }, line)
  }
})
