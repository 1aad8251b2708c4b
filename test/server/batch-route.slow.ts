// POST /v1/batch as any HTTP client meets it.

import { PassThrough } from 'node:stream'
import t, { type Test } from 'tap'
import { request } from 'undici'
import { readLineGroups } from '../../src/api/input/read-lines.ts'
import { createControlClient } from '../../src/client/control-client.ts'
import { defineAggregate } from '../../src/core/aggregate/aggregate.ts'
import type { Command } from '../../src/core/aggregate/command.ts'
import { GlynError } from '../../src/core/errors.ts'
import { silentLog } from '../../src/core/log.ts'
import { createControlServer } from '../../src/server/control-server.ts'
import { closedPort } from '../support/closed-port.ts'
import { eventually } from '../support/eventually.ts'
import { startMemoryNode } from '../support/memory-node.ts'

async function serve(t: Test, options: Parameters<typeof startMemoryNode>[1] = {}) {
  const node = await startMemoryNode(t, options)
  const warnings: string[] = []
  const log = { ...silentLog, warn: (_: object, message: string) => void warnings.push(message) }
  const server = await createControlServer({ node, tcp: { host: '127.0.0.1', port: 0 }, log })
  t.teardown(() => server.close())
  const post = async (body: string | PassThrough) => {
    const headers = { 'content-type': 'application/x-ndjson' }
    const response = await request(`${server.url}/v1/batch`, { method: 'POST', headers, body })
    return readLineGroups(response.body)
  }
  const postAll = async (body: string, onAnswers: (count: number) => void = () => {}) => {
    const answers: { key: unknown; outcome?: unknown; error?: unknown }[] = []
    for await (const lines of await post(body)) {
      answers.push(...lines.filter(line => line !== '').map(line => JSON.parse(line)))
      onAnswers(answers.length)
    }
    return answers
  }
  return { node, server, post, postAll, warnings }
}

const line = (key: unknown, id: string, more: object = {}): string =>
  `${JSON.stringify({ key, type: 'counter', id, command: 'Add', data: { by: 1 }, ...more })}\n`

t.test('answers carry the key, in the order of completion; one aggregate keeps its order', async t => {
  const { node, postAll } = await serve(t)
  let release: () => void = () => {}
  const held = new Promise<void>(resolve => {
    release = resolve
  })
  node.before((_, { commandId }) => (commandId === 'slow' ? held : undefined))
  const answers = await postAll(
    line('x', 'a', { commandId: 'slow' }) +
      line(undefined, 'a') +
      line(7, 'b') +
      line('z', 'c', { command: 'Bad' }),
    count => count >= 2 && release(),
  )
  const keys = answers.map(({ key }) => key)
  t.strictSame([new Set(keys.slice(0, 2)), keys.slice(2)], [new Set([7, 'z']), ['x', 2]])
  t.match(answers[keys.indexOf('z')], { error: { code: 'UNKNOWN_COMMAND' } })
  t.match(answers[2], { outcome: { type: 'accepted', commandId: 'slow', sequence: 1 } })
  t.match(answers[3], { outcome: { sequence: 2 } })
})

t.test('an answer comes while the request is still being written', async t => {
  const { post } = await serve(t)
  const body = new PassThrough()
  body.write(line(1, 'a'))
  const answers = await post(body)
  for (const key of [1, 2, 3]) {
    if (key > 1) body.write(line(key, 'a'))
    const { value } = await answers.next()
    t.match(JSON.parse(value?.[0] ?? ''), { key, outcome: { sequence: key } })
  }
  body.end()
  t.match(await answers.next(), { done: true })
})

t.test('a line that cannot be read ends the batch with its number', async t => {
  const { postAll, node } = await serve(t)
  const answers = await postAll(`${line(1, 'a')}{"type":\n${line(3, 'a')}`)
  t.strictSame(
    answers.map(({ key }) => key),
    [1, null],
  )
  t.match(answers[1], { error: { code: 'INVALID_ARGUMENT', message: /^line 2: / } })
  t.equal(node.executed.length, 1)
})

t.test('a closing server answers what it has read, and ends', async t => {
  const { node, server, warnings } = await serve(t)
  const client = createControlClient({ url: server.url ?? '' })
  t.teardown(() => client.close())
  const connection = client.openBatch()
  const command = { type: 'counter', id: 'a', command: 'Add', data: { by: 1 }, timeoutMs: 60_000 }
  await connection.send(command)
  let release: () => void = () => {}
  node.before(
    () =>
      new Promise<void>(resolve => {
        release = resolve
      }),
  )
  const underWay = connection.send(command)
  await eventually(() => node.executed.length === 2, 'the second command has arrived')
  const closed = server.close()
  setImmediate(release)
  t.match(await underWay, { type: 'accepted', sequence: 2 })
  await closed
  t.same(warnings, [], 'it was not the time limit that ended it')
  await t.rejects(connection.send(command), { code: 'NODE_NOT_RUNNING' })
  t.notOk(connection.isReachable())
})

t.test('a connection that is lost fails what has no answer, to be sent again', async t => {
  const { node, server } = await serve(t)
  node.before(() => new Promise(() => {}))
  const client = createControlClient({ url: server.url ?? '' })
  t.teardown(() => client.close())
  const connection = client.openBatch()
  const command = { type: 'counter', id: 'a', command: 'Add', data: { by: 1 } }
  await t.rejects(connection.send({ ...command, timeoutMs: 1 }), { code: 'TIMEOUT', retryable: true })
  const sent = connection.send({ ...command, id: 'b', timeoutMs: 60_000 })
  await eventually(() => node.executed.some(({ key }) => key === 'counter/b'), 'the command has arrived')
  connection.close()
  await t.rejects(sent, { code: 'SHUTTING_DOWN' })
  const nobody = createControlClient({ url: `http://127.0.0.1:${await closedPort()}` })
  await t.rejects(nobody.openBatch().send({ ...command, timeoutMs: 60_000 }), { code: 'NODE_NOT_RUNNING' })
  await nobody.close()
  node.before(() => {
    throw new GlynError('OVERLOADED', 'full')
  })
  const third = client.openBatch()
  await t.rejects(third.send({ ...command, id: 'c', timeoutMs: 60_000 }), { code: 'OVERLOADED' })
  third.close()
})

t.test('commands that hang hold up no others', async t => {
  const { node, server } = await serve(t)
  node.before((_, { commandId }) => (commandId === 'hangs' ? new Promise(() => {}) : undefined))
  const client = createControlClient({ url: server.url ?? '' })
  t.teardown(() => client.close())
  const connection = client.openBatch()
  const send = (id: string, commandId: string) =>
    connection.send({ type: 'counter', id, command: 'Add', data: { by: 1 }, commandId, timeoutMs: 60_000 })
  const hanging: Promise<unknown>[] = []
  for (let round = 0; round < 20; round += 1) {
    hanging.push(send(`h${round}`, 'hangs').catch(error => error))
    t.match(await send(`a${round}`, `a${round}`), { type: 'accepted' })
  }
  connection.close()
  t.match(await Promise.all(hanging), Array(20).fill({ code: 'SHUTTING_DOWN' }))
})

t.test('an outcome that is far larger than its command arrives, and ends nothing', async t => {
  const writer = defineAggregate({
    type: 'writer',
    emptyState: {},
    handle: (_, command: Command<'Write', { pages: number }>) =>
      Array.from({ length: command.data.pages }, () => ({ type: 'Written', data: 'x'.repeat(1800) })),
    apply: state => state,
  })
  const { server } = await serve(t, { aggregates: [writer] })
  const client = createControlClient({ url: server.url ?? '' })
  t.teardown(() => client.close())
  const connection = client.openBatch()
  const write = (id: string, pages: number) =>
    connection.send({ type: 'writer', id, command: 'Write', data: { pages }, metadata, timeoutMs: 10_000 })
  const metadata = { trace: 'y'.repeat(1000) }
  const [large, small] = await Promise.all([write('a', 1000), write('b', 1)])
  t.match(large, { type: 'accepted', events: { length: 1000 } })
  t.match(small, { type: 'accepted' })
})

t.test('with Prefer: in-order nothing is tried behind a command without an outcome', async t => {
  const { node, server } = await serve(t)
  node.before((_, { commandId }) => {
    if (commandId?.startsWith('lost') === true) throw new GlynError('UNAVAILABLE', 'no majority')
  })
  const post = async (id: string, prefer: string) => {
    const body = ['first', 'lost', 'third', 'fourth'].map(name => line(name, id, { commandId: name + id }))
    const headers = { 'content-type': 'application/x-ndjson', prefer }
    const options = { method: 'POST', headers, body: body.join('') } as const
    const response = await request(`${server.url}/v1/batch`, options)
    const answers = (await response.body.text()).trim().split('\n')
    const codes = answers.map(answer => JSON.parse(answer)).map(({ key, error }) => [key, error?.code])
    return { applied: response.headers['preference-applied'], answers: Object.fromEntries(codes) }
  }
  const lost = 'UNAVAILABLE'
  t.match(await post('a', 'in-order'), {
    applied: 'in-order',
    answers: { first: undefined, lost, third: lost, fourth: lost },
  })
  t.equal((await node.loadEvents('counter', 'a')).length, 1)
  t.match(await post('b', ''), { applied: undefined, answers: { lost, third: undefined } })
  t.equal((await node.loadEvents('counter', 'b')).length, 3)
})

t.test('a line that an overloaded leader refuses waits, and is not overtaken', async t => {
  const { node, postAll } = await serve(t)
  const refusals = new Map([
    ['waits', 2],
    ['follows', 1],
    ['impatient', 1],
  ])
  node.before(async (_, { commandId }) => {
    if (commandId === 'invalid') throw new GlynError('INVALID_ARGUMENT', 'it is never sent')
    const left = refusals.get(commandId) ?? 0
    refusals.set(commandId, left - 1)
    if (left > 0) throw new GlynError('OVERLOADED', 'too late', { details: { queueWaitMs: 9000 } })
  })
  const answers = await postAll(
    line(1, 'a', { commandId: 'waits' }) +
      line(4, 'a', { commandId: 'invalid' }) +
      line(2, 'a') +
      line(5, 'a', { commandId: 'follows' }) +
      line(3, 'b', { commandId: 'impatient', timeoutMs: 400 }),
  )
  t.match(
    answers.filter(({ key }) => key !== 4),
    [
      { key: 3, error: { code: 'OVERLOADED' } },
      { key: 1, outcome: { sequence: 1 } },
      { key: 2, outcome: { sequence: 2 } },
      { key: 5, outcome: { sequence: 3 } },
    ],
  )
})
