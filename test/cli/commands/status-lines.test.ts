// Text from user code cannot forge a line of `status`.
import t from 'tap'
import { defineHandler } from '../../../src/index.ts'
import { cappedCounter } from '../../support/memory-node.ts'
import { createServedWorld } from '../../support/served-world.ts'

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

/** Fails every event with an error that seems to come from `config/<name>.ts`. */
const failing = (name: string, message: string) =>
  defineHandler({
    name,
    handle() {
      throw Object.assign(new Error(message), { stack: `Error: ${message}\n    at /config/${name}.ts:1:1` })
    },
  })

/** Returns each problem of a handler with the file that `status` shows below it. */
const filesOf = (out: string): readonly string[] =>
  [...out.matchAll(/^problem: .*?handler (\S+) .*\n(?: +at (\S+))?/gm)]
    .map(([, name, file = 'no file']) => `${name}: ${file}`)
    .sort()

t.test('each problem shows the file of its own reader, whatever the others throw', async t => {
  const world = await createServedWorld(t)
  const handlers = [
    failing('bills', 'refused'),
    failing('mails', 'refused'),
    failing('parcels', 'refused by the carrier'),
    failing('texts', 'two\nlines'),
  ]
  const a = await world.start('a', { partitions: 1, aggregates: [cappedCounter], handlers })
  await a.execute('counter', 'c', { type: 'Add', data: { by: 1 } })
  await world.advance(10_000)
  t.same(
    filesOf((await world.cli('status --data-dir a')).out),
    handlers.map(({ name }) => `${name}: /config/${name}.ts:1:1`),
  )
})
