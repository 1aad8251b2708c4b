// `connect` combines concurrent commands into one request, and each command behaves as if it had its own.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, request as forward, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { buffer } from 'node:stream/consumers'
import t, { type Test } from 'tap'
import type { ExecuteOptions, NodeApi } from '../../src/api/node-api.ts'
import { combineCommands } from '../../src/client/combine-commands.ts'
import { type Client, type ConnectOptions, connect } from '../../src/client/connect.ts'
import { createHttpCalls } from '../../src/client/http-calls.ts'
import { executeRetrying } from '../../src/client/retrying.ts'
import { openUndiciPool } from '../../src/client/undici-pool.ts'
import { GlynError, toErrorBody } from '../../src/core/errors.ts'
import { silentLog } from '../../src/core/log.ts'
import { createControlServer } from '../../src/server/control-server.ts'
import { eventually } from '../support/eventually.ts'
import { observeCommands, startMemoryNode } from '../support/memory-node.ts'
import { connected } from './bank-node.ts'

const add = (by = 1) => ({ type: 'Add', data: { by } })
const addTo = (client: Client, id: string, options: ExecuteOptions = {}) =>
  client.execute('counter', id, add(), options)
const never = new Promise<void>(() => {})

/** Starts a node behind a proxy that buffers requests, and records how many commands each one carries. */
async function serve(t: Test, shared?: NodeApi) {
  const node = shared === undefined ? await startMemoryNode(t) : observeCommands(shared)
  const server = await createControlServer({ node, tcp: { host: '127.0.0.1', port: 0 }, log: silentLog })
  const sent: (number | 'single')[] = []
  const proxied = {
    connections: 0,
    /** Answers batches in place of the node. */
    onBatch: undefined as ((response: ServerResponse) => void) | undefined,
    /** Cuts the response of the next batch, cleanly, after its first chunk. */
    truncates: false,
  }
  const proxy = createServer(async (request, response) => {
    const { method, headers, url = '' } = request
    const body = await buffer(request)
    const isBatch = url === '/v1/commands'
    if (url.endsWith('/commands')) sent.push(isBatch ? JSON.parse(String(body)).commands.length : 'single')
    if (isBatch && proxied.onBatch !== undefined) return proxied.onBatch(response)
    const upstream = forward(`${server.url}${url}`, { method, headers }, answer => {
      response.writeHead(answer.statusCode ?? 502, answer.headers)
      if (isBatch && proxied.truncates) answer.once('data', chunk => response.end(chunk))
      else answer.pipe(response)
      proxied.truncates = false
    })
    upstream.on('error', () => response.destroy()).end(body)
    response.once('close', () => upstream.destroy())
  })
  proxy.on('connection', () => (proxied.connections += 1))
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  t.teardown(async () => {
    proxy.close().closeAllConnections()
    await server.close()
  })
  const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`
  const open = (options: ConnectOptions = {}) => connected(t, url, { lazy: true, ...options })
  return { node, url, sent, proxied, open }
}

/** A clock whose timers fire only when the test says so. */
function createManualClock() {
  const timers = new Map<() => void, number>()
  let nowMs = 0
  return {
    now: () => nowMs,
    after(delayMs: number, action: () => void) {
      timers.set(action, nowMs + delayMs)
      return () => void timers.delete(action)
    },
    advance(ms: number) {
      nowMs += ms
      for (const [action, atMs] of timers) if (atMs <= nowMs) action()
    },
  }
}

function sendWithoutTimers(t: Test, url: string) {
  const calls = createHttpCalls({ url, openPool: openUndiciPool })
  t.teardown(() => calls.close())
  const clock = createManualClock()
  const combined = combineCommands(calls, clock)
  const send = (id: string, options: ExecuteOptions = {}) => combined({ type: 'counter', id }, add(), options)
  return { clock, send }
}

t.test('concurrent commands share a request, and a lone one has its own', async t => {
  const { open, sent, proxied } = await serve(t)
  const client = await open()
  t.match(await addTo(client, 'lone'), { type: 'accepted' })
  const ids = Array.from({ length: 20 }, (_, index) => `id-${index}`)
  for (let round = 1; round <= 10; round += 1) {
    const outcomes = await Promise.all(ids.map(id => addTo(client, id, { commandId: `${id} ${round}` })))
    t.match(
      outcomes,
      ids.map(id => ({ commandId: `${id} ${round}`, sequence: round })),
    )
  }
  t.strictSame(sent, ['single', ...Array(10).fill(20)])
  t.ok(proxied.connections <= 3, `connections are reused: there were ${proxied.connections}`)
})

t.test('a lone command starts no timer of a batch, and its signal is not aborted afterwards', async t => {
  const { url } = await serve(t)
  const calls = createHttpCalls({ url, openPool: openUndiciPool })
  t.teardown(() => calls.close())
  const send = combineCommands(calls, { now: () => 0, after: () => assert.fail('a timer was started') })
  const signals: (AbortSignal | undefined)[] = []
  const execute = executeRetrying(
    (type, id, command, options = {}) => {
      signals.push(options.signal)
      return send({ type, id }, command, options)
    },
    { onSilence: calls.onSilence },
  )
  t.match(await execute('counter', 'a', add()), { sequence: 1 })
  t.match(signals, [{ aborted: false }])
})

t.test('batch: false sends a request for each command', async t => {
  const { open, sent } = await serve(t)
  const client = await open({ batch: false })
  await Promise.all([addTo(client, 'a'), addTo(client, 'b')])
  t.strictSame(sent, ['single', 'single'])
  await t.rejects(connect('127.0.0.1:1', { batch: false }), { message: /batch applies only to HTTP/ })
})

t.test('each command has the result that it would have alone', async t => {
  const { node, open, sent } = await serve(t)
  const { token } = await node.tokens.create('some', { may: ['execute counter/*', 'execute nothing/*'] })
  const run = (client: Client, prefix: string) => {
    const calls = [
      client.execute('counter', `${prefix}a`, add(), { metadata: { user: 'ann' } }),
      client.execute('counter', `${prefix}b`, add(2000)),
      client.execute('counter', 'c', { type: 'Unknown', data: {} }),
      client.execute('counter', 'd', add(), { expectedSequence: 5 }),
      client.execute('counter', 'e', add(), { expectedSequence: -1 }),
      client.execute('counter', 'f\n', add()),
      client.execute('nothing', 'g', add()),
      client.execute('forbidden', 'h', add()),
      client.execute('counter', prefix.length as never, add()),
    ]
    return Promise.all(
      calls.map(call =>
        call.then(
          outcome => (outcome.type === 'accepted' ? outcome.events[0]?.metadata : outcome.code),
          toErrorBody,
        ),
      ),
    )
  }
  const batched = await run(await open({ token }), 'batched-')
  t.strictSame(sent, [9])
  t.strictSame(batched, await run(await open({ token, batch: false }), 'alone-'))
  t.match(batched, [
    { user: 'ann', 'glyn.by': 'some' },
    'too_much',
    { code: 'UNKNOWN_COMMAND' },
    { code: 'SEQUENCE_CONFLICT' },
    { code: 'INVALID_ARGUMENT' },
    { code: 'INVALID_ARGUMENT' },
    { code: 'UNKNOWN_AGGREGATE_TYPE' },
    { code: 'FORBIDDEN' },
    { 'glyn.by': 'some' },
  ])
})

t.test('a command for which the node refuses the whole body fails alone', async t => {
  const { open } = await serve(t)
  const client = await open()
  const polluting = { type: 'Add', data: JSON.parse('{"constructor":{"prototype":{}}}') }
  t.match(await Promise.allSettled([addTo(client, 'a'), client.execute('counter', 'b', polluting)]), [
    { value: { sequence: 1 } },
    { reason: { code: 'INVALID_ARGUMENT' } },
  ])
})

t.test('a command is sent as it was at the call', async t => {
  const client = await (await serve(t)).open()
  const [command, metadata] = [add(1), { user: 'ann' }]
  const outcome = client.execute('counter', 'a', command, { metadata })
  command.data.by = 2
  metadata.user = 'bob'
  t.match(await outcome, { events: [{ data: { by: 1 }, metadata: { user: 'ann' } }] })
})

t.test('a slow command delays no other, and has its own deadline and signal', async t => {
  const { node, url, sent } = await serve(t)
  const { clock, send } = sendWithoutTimers(t, url)
  node.before((_, { commandId }) => (commandId?.startsWith('slow') === true ? never : undefined))
  const caller = new AbortController()
  const late = send('a', { commandId: 'slow 1', timeoutMs: 20_000 })
  const aborted = send('b', { commandId: 'slow 2', timeoutMs: 60_000, signal: caller.signal })
  t.match(await Promise.all([send('a'), send('c')]), [{ sequence: 1 }, { sequence: 1 }])
  t.match(await send('a'), { sequence: 2 })
  t.strictSame(sent, [4, 'single'])
  t.strictSame(
    node.executed.map(({ options }) => options.timeoutMs),
    [20_000, 60_000, 10_000, 10_000, 10_000],
  )

  clock.advance(21_000)
  await t.rejects(late, { code: 'TIMEOUT', message: /did not answer within 21000 ms/ })
  const onNode = node.executed[1]?.options.signal
  t.equal(onNode?.aborted, false)
  caller.abort(new Error('never mind'))
  await t.rejects(aborted, { message: 'never mind' })
  await eventually(() => onNode?.aborted === true, 'the node has stopped trying')
})

t.test('a command that is aborted before it is sent is not sent', async t => {
  const { node, open } = await serve(t)
  const client = await open()
  const caller = new AbortController()
  const calls = [addTo(client, 'a'), addTo(client, 'b', { signal: caller.signal }), addTo(client, 'c')]
  caller.abort(new Error('never mind'))
  t.match(await Promise.allSettled(calls), [
    { value: {} },
    { reason: { message: 'never mind' } },
    { value: {} },
  ])
  t.strictSame(
    node.executed.map(({ key }) => key),
    ['counter/a', 'counter/c'],
  )
})

t.test('only the commands without an outcome are retried, and each counts once', async t => {
  const { node, open, proxied } = await serve(t)
  const client = await open()
  node.before((_, { commandId, retry }) => {
    if (retry === true) return undefined
    if (commandId === 'full') throw new GlynError('OVERLOADED', 'too many commands')
    return commandId === 'cut' ? never : undefined
  })
  const run = (ids: readonly string[]) => Promise.all(ids.map(id => addTo(client, id, { commandId: id })))
  t.match(await run(['a', 'full']), [{ sequence: 1 }, { sequence: 1 }])
  proxied.truncates = true
  t.match(await run(['b', 'cut']), [{ sequence: 1 }, { sequence: 1 }])
  t.strictSame(
    node.executed.map(({ options }) => `${options.commandId}${options.retry === true ? ' again' : ''}`),
    ['a', 'full', 'full again', 'b', 'cut', 'cut again'],
  )
})

t.test('after a node has refused the route, commands go singly for ten seconds', async t => {
  const { node, url, sent, proxied } = await serve(t)
  const { clock, send } = sendWithoutTimers(t, url)
  const error = toErrorBody(new GlynError('INVALID_ARGUMENT', 'there is no POST /v1/commands'))
  proxied.onBatch = response => {
    clock.advance(400)
    response.writeHead(404).end(JSON.stringify({ error }))
  }
  const sendTwo = () => Promise.all([send('a'), send('b')])
  t.match(await sendTwo(), [{ sequence: 1 }, { sequence: 1 }])
  t.match(node.executed[0], { options: { timeoutMs: 9600, retry: undefined } })
  proxied.onBatch = undefined
  await sendTwo()
  clock.advance(10_000)
  await sendTwo()
  t.strictSame(sent, [2, 'single', 'single', 'single', 'single', 2])
})

t.test('commands pass a gateway that knows only the route of single commands', async t => {
  const { open, sent, proxied } = await serve(t)
  proxied.onBatch = response => void response.writeHead(403).end('<h1>Forbidden</h1>')
  const client = await open()
  t.match(await Promise.all([addTo(client, 'a'), addTo(client, 'b')]), [{ sequence: 1 }, { sequence: 1 }])
  t.strictSame(sent, [2, 'single', 'single'])
})

t.test('a failed command of a batch makes the client fail over', async t => {
  const shared = await startMemoryNode(t)
  const [stopping, other] = [await serve(t, shared), await serve(t, shared)]
  stopping.node.before(() => {
    throw new GlynError('SHUTTING_DOWN', 'this node is stopping')
  })
  const client = await connected(t, [stopping.url, other.url], { lazy: true })
  // Without a status, the client knows no leaders.
  for (const { node } of [stopping, other])
    node.status = () => Promise.reject(new GlynError('FORBIDDEN', 'no'))
  await Promise.all([addTo(client, 'a'), addTo(client, 'b')])
  t.strictSame([stopping.sent, other.node.executed.length], [[2], 2])
})

t.test('requests stay within the limits of the node and of proxies', async t => {
  const { open, sent } = await serve(t)
  const client = await open()
  const run = async (notes: readonly string[]) => {
    const commands = notes.map(note => ({ type: 'Add', data: { by: 2000, note } }))
    await Promise.all(commands.map(command => client.execute('counter', 'a', command)))
    return sent.splice(0).map(String).sort()
  }
  t.strictSame(await run(Array(66).fill('')), ['2', '64'])
  t.strictSame(await run(Array(40).fill('x'.repeat(30_000))), ['33', '7'])
  t.strictSame(await run(['', 'x'.repeat(40_000), '']), ['2', 'single'])
})

t.test('closing the client fails the commands of a batch', async t => {
  const { node, open } = await serve(t)
  node.before(() => never)
  const client = await open()
  const results = Promise.allSettled([addTo(client, 'a'), addTo(client, 'b')])
  await eventually(() => node.executed.length === 2, 'both have arrived')
  await client.close()
  t.match(await results, Array(2).fill({ reason: { code: 'UNAVAILABLE' } }))
})
