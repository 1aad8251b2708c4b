// `status --check` reports problems through its exit code, and plain `status` does not.
import t from 'tap'
import { defineHandler } from '../../../src/index.ts'
import { cappedCounter } from '../../support/memory-node.ts'
import { createServedWorld } from '../../support/served-world.ts'

t.test('the exit code is 1 for as long as there is a problem', async t => {
  const world = await createServedWorld(t)
  let isBroken = true
  const mails = defineHandler({
    name: 'mails',
    handle() {
      if (isBroken) throw new Error('no address')
    },
  })
  const a = await world.start('a', { partitions: 1, aggregates: [cappedCounter], handlers: [mails] })
  await world.advance(10_000)
  t.match(await world.cli('status --check --data-dir a'), { code: 0, out: /No problems/ })

  await a.execute('counter', 'c', { type: 'Add', data: { by: 1 } })
  await world.advance(10_000)
  t.match(await world.cli('status --check --data-dir a'), { code: 1, out: /problem: .*no address/ })
  const json = await world.cli('status --check --json --data-dir a')
  t.equal(json.code, 1)
  t.match(JSON.parse(json.out).problems, [/no address/])
  t.match(await world.cli('status --data-dir a'), { code: 0, out: /problem: / })

  isBroken = false
  await world.advance(120_000)
  t.match(await world.cli('status --check --data-dir a'), { code: 0 })
})
