// POST /v1/commands as any HTTP client meets it. See test/client/combine-commands.slow.ts for `connect`.
import t, { type Test } from 'tap'
import { silentLog } from '../../src/core/log.ts'
import { createControlServer } from '../../src/server/control-server.ts'
import { startMemoryNode } from '../support/memory-node.ts'

async function serve(t: Test) {
  const node = await startMemoryNode(t)
  const logged: string[] = []
  const note = (_: object, message: string): void => void logged.push(message)
  const log = { ...silentLog, warn: note, error: note }
  const server = await createControlServer({ node, tcp: { host: '127.0.0.1', port: 0 }, log })
  t.teardown(() => server.close())
  async function post(body: unknown, more: Record<string, string> = {}) {
    const headers = { 'content-type': 'application/json', ...more }
    const response = await fetch(`${server.url}/v1/commands`, {
      method: 'POST',
      headers,
      body: JSON.stringify(body),
    })
    const lines = (await response.text()).trim().split('\n').sort()
    return { status: response.status, answers: lines.map(line => JSON.parse(line)) }
  }
  return { node, post, logged }
}

const add = (id: string) => ({ type: 'counter', id, command: 'Add', data: { by: 1 } })

t.test('a malformed list is refused before any command is executed', async t => {
  const { node, post } = await serve(t)
  const bodies: readonly (readonly [unknown, RegExp])[] = [
    [[add('a')], /an object with the one field commands/],
    [{ commands: [add('a')], type: 'counter' }, /an object with the one field commands/],
    [{ commands: [] }, /a list of 1 to 1000 commands/],
    [{ commands: Array(1001).fill(add('a')) }, /a list of 1 to 1000 commands/],
    [{ commands: [add('a'), null] }, /commands\[1\] is null/],
    [{ commands: [add('a'), { ...add('b'), id: ['b'] }] }, /type and id are strings/],
  ]
  for (const [body, message] of bodies)
    t.match(await post(body), { status: 400, answers: [{ error: { code: 'INVALID_ARGUMENT', message } }] })
  t.strictSame(node.executed, [])
})

t.test('each command is authorised, and refusals and internal errors are logged', async t => {
  const { node, post, logged } = await serve(t)
  const { token } = await node.tokens.create('some', { may: ['execute counter/a* Add'] })
  node.before((_, { commandId }) => {
    if (commandId === 'bug') throw new Error('a bug')
  })
  const commands = [
    add('a'),
    add('b'),
    { ...add('a2'), commandId: 'bug' },
    { ...add('a'), command: 'AddTwice' },
  ]
  t.match((await post({ commands }, { authorization: `Bearer ${token}` })).answers, [
    { index: 0, outcome: { sequence: 1 } },
    { index: 1, error: { code: 'FORBIDDEN', details: { missing: 'execute counter/b Add' } } },
    { index: 2, error: { code: 'INTERNAL' } },
    { index: 3, error: { code: 'FORBIDDEN' } },
  ])
  t.strictSame(
    node.executed.map(({ key }) => key),
    ['counter/a', 'counter/a2'],
  )
  t.match(logged.sort(), ['an HTTP call failed', /^audit: some was refused/])
})

t.test('the trace of the request is not that of its commands', async t => {
  const { post } = await serve(t)
  const traceparent = `00-${'1'.repeat(32)}-${'2'.repeat(16)}-01`
  const { answers } = await post({ commands: [add('a')] }, { traceparent })
  t.strictSame(answers[0].outcome.events[0].metadata, {})
})
