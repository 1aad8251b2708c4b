// Text from user code cannot forge a line of `status`.
import t from 'tap'
import { defineHandler } from '../../src/index.ts'
import { cappedCounter } from '../support/memory-node.ts'
import { createServedWorld } from '../support/served-world.ts'

t.test("a line break in a handler's error does not start a line of status", async t => {
  const world = await createServedWorld(t)
  const forges = defineHandler({
    name: 'mails',
    handle() {
      throw new Error('no address\nproblem: forged\r\nNo problems.')
    },
  })
  const a = await world.start('a', { partitions: 1, aggregates: [cappedCounter], handlers: [forges] })
  await a.execute('counter', 'c', { type: 'Add', data: { by: 1 } })
  await world.advance(10_000)
  const { problems, problemDetails } = await a.status()
  t.match(problems, [/: no address problem: forged No problems\./])
  t.match(problemDetails, [{ what: /: no address problem: forged No problems\.$/ }])
  const { out } = await world.cli('status --data-dir a')
  t.match(out, /^mails .* no address\\nproblem: forged\\r\\nNo problems\. /m)
  t.notMatch(out, /^\s*(problem: forged|No problems)/m)
})
