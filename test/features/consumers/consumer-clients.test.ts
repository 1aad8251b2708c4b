// Consumers through real sockets: the HTTP client, the command line and plain HTTP requests.
import { setImmediate } from 'node:timers/promises'
import t from 'tap'
import { request } from 'undici'
import { run } from '../../../src/cli/main.ts'
import { connect } from '../../../src/client/connect.ts'
import type { EventEnvelope } from '../../../src/core/events/event.ts'
import { silentLog } from '../../../src/core/log.ts'
import { createNode } from '../../../src/node/create-node.ts'
import { idempotencyUuidOf } from '../../../src/readers/handler/idempotency-uuid.ts'
import { createControlServer } from '../../../src/server/control-server.ts'
import { counter } from '../../support/counter.ts'
import { eventually } from '../../support/eventually.ts'
import { createMemoryIo, runCli } from '../../support/memory-io.ts'
import { testTiming } from '../../support/test-timing.ts'

const node = await createNode({
  topic: 'test',
  dataDirectory: null,
  partitions: 2,
  aggregates: [counter],
  timing: testTiming,
})
/** The pulls that the server is running. It notices a disconnect only some time after the client has left. */
const pulls = { running: 0 }
const watched = {
  ...node,
  consumers: {
    ...node.consumers,
    async pull(...args: Parameters<typeof node.consumers.pull>) {
      pulls.running += 1
      try {
        return await node.consumers.pull(...args)
      } finally {
        pulls.running -= 1
      }
    },
  },
}
const untilPullsEnd = () => eventually(() => pulls.running === 0, 'the server has noticed the disconnect')
const tcp = { host: '127.0.0.1', port: 0 }
const server = await createControlServer({ node: watched, tcp, log: silentLog })
t.teardown(async () => {
  await server.close()
  await node.close()
})
const { consumers } = node
const ids = ['a', 'b', 'c', 'd', 'e', 'f']
const addToAll = async (): Promise<void> => {
  for (const id of ids) await node.execute('counter', id, { type: 'Add', data: { by: 1 } })
}

t.test('two programs share the events, and whoever waits gets what comes', async t => {
  await consumers.create('shared')
  const stop = new AbortController()
  const handled: string[] = []
  const failures: unknown[] = []
  const client = await connect(server.url ?? '')
  t.teardown(() => client.close())
  const handle = async (event: EventEnvelope, { attempt }: { readonly attempt: number }): Promise<void> => {
    await setImmediate()
    if (event.id === 'counter/c/1' && attempt === 1) throw new Error('not today')
    handled.push(event.id)
  }
  const options = { signal: stop.signal, onError: (error: unknown) => void failures.push(error) }
  const working = [node.consume('shared', handle, options), client.consume('shared', handle, options)]
  await addToAll()
  await addToAll()
  await eventually(() => handled.length >= 12, 'all are handled')
  const expected = ids.flatMap(id => [`counter/${id}/1`, `counter/${id}/2`])
  t.strictSame(handled.toSorted(), expected, 'each once')
  for (const id of ids) t.ok(handled.indexOf(`counter/${id}/1`) < handled.indexOf(`counter/${id}/2`), id)
  t.match(failures, [{ message: 'not today' }])
  await eventually(
    async () => (await consumers.list()).every(({ name, lag }) => name !== 'shared' || lag === 0),
    'no lag',
  )
  stop.abort()
  await Promise.all(working)
  await untilPullsEnd()
  await addToAll()
  t.match(
    (await consumers.list()).find(({ name }) => name === 'shared'),
    { state: 'running', leased: 0, parked: 0, lastError: { message: 'not today' } },
    'nobody works any more',
  )
})

t.test(
  'on the command line a program gets each event, and says by its exit code what became of it',
  async t => {
    const url = ['--url', server.url ?? '']
    const io = createMemoryIo(t.testdir(), { env: { PATH: process.env['PATH'] ?? '' } })
    const program = `
      const { GLYN_ATTEMPT, GLYN_IDEMPOTENCY_KEY, GLYN_IDEMPOTENCY_UUID } = process.env
      process.stdin.resume()
      if (GLYN_ATTEMPT === '2') console.log(GLYN_IDEMPOTENCY_KEY, GLYN_IDEMPOTENCY_UUID)
      else {
        console.error('no ink')
        process.exitCode = 3
      }`
    t.match(await runCli(io.cwd, ['consume', 'programs', ...url]), { code: 5, err: /no consumer "programs"/ })
    await consumers.create('programs')
    const ended = run(['consume', 'programs', ...url, '--', process.execPath, '-e', program], io)
    await node.execute('counter', 'cli', { type: 'Add', data: { by: 1 } })
    await eventually(() => io.out() !== '', 'the program is done')
    const [event] = await node.loadEvents('counter', 'cli')
    const key = 'programs:counter/cli/1'
    t.equal(io.out(), `${key} ${event && idempotencyUuidOf(key, event)}\n`)
    t.equal(io.err(), `counter/cli/1: ${process.execPath} exited with exit code 3: no ink\n`)
    io.signal('SIGTERM')
    t.equal(await ended, 0)
    await untilPullsEnd()

    const reader = createMemoryIo(io.cwd)
    const reading = run(['consume', 'programs', ...url], reader)
    await node.execute('counter', 'cli', { type: 'Add', data: { by: 1 } })
    await eventually(() => reader.out() !== '', 'a line')
    t.match(JSON.parse(reader.out()), { id: 'counter/cli/2' }, 'without a program each event is a line')
    reader.signal('SIGTERM')
    t.equal(await reading, 0)
  },
)

t.test('over HTTP: pull, fail until it is parked, drop; begin anew; remove', async t => {
  const ask = async (method: 'GET' | 'PUT' | 'POST' | 'DELETE', path: string, body?: object) => {
    const sent =
      body === undefined
        ? {}
        : { body: JSON.stringify(body), headers: { 'content-type': 'application/json' } }
    const response = await request(`${server.url}/v1/consumers${path}`, { method, ...sent })
    return { status: response.statusCode, body: (await response.body.json()) as Record<string, never> }
  }
  const created = await ask('PUT', '/http?timeoutMs=5000', { from: 'start', maxAttempts: 1 })
  t.match(created, { status: 200, body: { name: 'http', lag: Number } })
  const first = await ask('POST', '/http/pull?max=1')
  t.match(first, { status: 200, body: { attempt: 1, events: [{ sequence: 1 }] } })
  const { lease, events } = first.body as unknown as { lease: string; events: EventEnvelope[] }
  const event = events[0]?.id ?? ''
  t.match(await ask('POST', '/http/nack', { lease, event, error: 'no ink' }), {
    status: 200,
    body: { lease },
  })
  t.match(await ask('POST', '/http/ack', { lease }), {
    status: 409,
    body: { error: { code: 'LEASE_ENDED' } },
  })
  t.match(await ask('POST', '/http/ack', { lease, trough: event }), { status: 400 })
  t.match(await ask('GET', '/http/parked'), { body: [{ event, message: 'no ink', state: 'parked' }] })
  const { problems } = await node.status()
  t.match(problems, [/consumer http has parked a failed event: glyn-node consumers parked http/])
  t.match(await ask('POST', '/http/parked/drop', { of: 'none' }), { status: 404 })
  t.match(await ask('POST', '/http/parked/drop', { of: event }), { body: { handled: 1 } })
  t.match(await ask('POST', '/http/reset', { from: 'now' }), { body: { from: 'now', lag: 0, parked: 0 } })
  t.match(await ask('POST', '/http/pull?timeoutMs=1'), { body: { lease: null, events: [] } })
  const waiting = ask('POST', '/http/pull?timeoutMs=60000')
  await node.execute('counter', 'new', { type: 'Add', data: { by: 1 } })
  t.match(await waiting, { body: { events: [{ id: 'counter/new/1' }] } })
  t.match(await ask('DELETE', '/http'), { body: { removed: 'http' } })
  t.match(await ask('POST', '/http/pull'), { status: 404 })
})
