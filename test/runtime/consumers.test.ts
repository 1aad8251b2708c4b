// Named consumers of a node: made once, shared by whoever asks under the name, and told about in the status.
import t from 'tap'
import { request } from 'undici'
import { run } from '../../src/cli/main.ts'
import { connect } from '../../src/client/connect.ts'
import type { EventEnvelope } from '../../src/core/event.ts'
import { silentLog } from '../../src/core/log.ts'
import { systemClock } from '../../src/platform/system-clock.ts'
import { createConsumersApi } from '../../src/runtime/consumers.ts'
import { createNode } from '../../src/runtime/create-node.ts'
import { createControlServer } from '../../src/server/control-server.ts'
import { counter } from '../support/counter.ts'
import { eventually } from '../support/eventually.ts'
import { createMemoryIo, runCli } from '../support/memory-io.ts'
import { testTiming } from '../support/test-timing.ts'

const node = await createNode({
  topic: 'test',
  dataDirectory: null,
  partitions: 2,
  aggregates: [counter],
  timing: testTiming,
})
const server = await createControlServer({ node, tcp: { host: '127.0.0.1', port: 0 }, log: silentLog })
t.teardown(async () => {
  await server.close()
  await node.close()
})
const { consumers } = node
const ids = ['a', 'b', 'c', 'd', 'e', 'f']
const addToAll = async (): Promise<void> => {
  for (const id of ids) await node.execute('counter', id, { type: 'Add', data: { by: 1 } })
}

t.test('a consumer is what it was created as, and a name that is wrong creates none', async t => {
  const created = await consumers.create('first', { from: 'start', filter: { aggregateTypes: ['counter'] } })
  t.match(created, { name: 'first', state: 'running', maxAttempts: 10 })
  t.strictSame(created.unknown, [], 'each partition says how far it is')
  t.match(await consumers.create('first', { from: 'start', filter: { aggregateTypes: ['counter'] } }), {})
  await t.rejects(consumers.create('first', { from: 'start', maxAttempts: 3 }), {
    code: 'INVALID_ARGUMENT',
    message:
      /consumer first exists with filter \{"aggregateTypes":\["counter"\]\} and not \{\}, maxAttempts 10 and not 3/,
  })
  const missing = { code: 'ENTITY_NOT_FOUND', message: /no consumer "frist"; there are: first/ }
  await t.rejects(consumers.pull('frist'), missing)
  await t.rejects(
    node.consume('frist', () => {}),
    missing,
  )
  await t.rejects(consumers.remove('frist'), missing)
  for (const [given, message] of [
    [{ from: 'yesterday' }, /from is "yesterday"; allowed: start, now, a token, or a time/],
    [{ from: '3:1' }, /from is "3:1"/],
    [{ from: '2026-02-29' }, /from is "2026-02-29", a day that does not exist; allowed: start/],
    [{ from: '9999-01-01' }, /from is "9999-01-01"; .* no time that is to come/],
    [{ frm: 'now' }, /frm is "now"; allowed: from, filter, order, maxAttempts/],
    [{ filter: { types: ['x'] } }, /filter is .*types.*; allowed: \{ aggregateTypes\?, eventTypes\? \}/],
    [{ filter: { aggregateTypes: ['counter'], aggregateId: 'a' } }, /filter is .*"aggregateId":"a"/],
    [{ maxAttempts: 2_000_000 }, /maxAttempts is 2000000; allowed: 1 to 1000000/],
  ] as const)
    await t.rejects(consumers.create('other', given as object), { code: 'INVALID_ARGUMENT', message })
  await t.rejects(consumers.create('Other'), { message: /consumer: name is "Other"; allowed: lower-case/ })
  await t.rejects(consumers.pull('first', { max: 5000 }), { message: /max is 5000; allowed: 1 to 1000/ })
  await t.rejects(consumers.ack('first', 'lease'), { message: /lease is "lease"; allowed: what came with/ })
  await t.rejects(consumers.ack('first', '1.1.1.1'), { code: 'LEASE_ENDED' })
  t.strictSame(
    (await consumers.list()).map(({ name }) => name),
    ['first'],
  )
})

t.test('two programs share the events, and whoever waits gets what comes', async t => {
  await consumers.create('shared')
  const stop = new AbortController()
  const handled: string[] = []
  const failures: unknown[] = []
  const client = await connect(server.url ?? '')
  t.teardown(() => client.close())
  const handle = async (event: EventEnvelope, { attempt }: { readonly attempt: number }): Promise<void> => {
    await new Promise(resolve => setTimeout(resolve, 1))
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
  await addToAll()
  t.match(
    (await consumers.list()).find(({ name }) => name === 'shared'),
    { state: 'running', leased: 0, parked: 0, lastError: { message: 'not today' } },
    'nobody works any more',
  )
})

t.test('where a leader does not know yet how far a consumer is, it cannot go on from there', async t => {
  const consumer = { name: 'mail', from: 'start', start: '', filter: {}, maxAttempts: 1, generation: 1 }
  const changes: unknown[] = []
  const report = { partitions: [1, 2], places: [7, null], lag: 9, leased: 0, parked: 0, silentMs: 0 }
  const api = createConsumersApi({
    clock: systemClock,
    partitions: 2,
    parts: { dataPartitions: () => [1, 2] },
    list: {
      find: async () => consumer,
      known: async () => ({ byName: { mail: consumer } }),
      change: async (change: unknown) => void changes.push(change),
    },
    leaders: { peers: () => ['a'], ask: async () => ({ mail: { ...report, lastError: null } }) },
  } as unknown as Parameters<typeof createConsumersApi>[0])
  t.match(await api.list(), [{ token: undefined, unknown: [2] }])
  await t.rejects(api.reset('mail', { filter: { eventTypes: ['Other'] } }), {
    code: 'UNAVAILABLE',
    message: /nobody says how far it is: partition 2/,
  })
  t.strictSame(changes, [])
})

t.test('a consumer gets one more type of event, or another name, where it is', async t => {
  const handleAll = async (name: string): Promise<string[]> => {
    const found: string[] = []
    for (;;) {
      const { lease, events } = await consumers.pull(name, { timeoutMs: 1 })
      if (lease === null) return found.toSorted()
      found.push(...events.map(({ id }) => id))
      await consumers.ack(name, lease)
    }
  }
  const add = (id: string) => node.execute('counter', id, { type: 'Add', data: { by: 1 } })
  await consumers.create('growing', { filter: { eventTypes: ['Other'] } })
  for (const id of ['g1', 'g2', 'g3']) await add(id)
  t.strictSame(await handleAll('growing'), [])
  const filter = { eventTypes: ['Other', 'Added'] }
  t.match(await consumers.reset('growing', { filter }), { filter, lag: 0 })
  t.strictSame(await handleAll('growing'), [], 'what was before does not come')
  for (const id of ['g1', 'g2', 'g3']) await add(id)
  const { lease, events } = await consumers.pull('growing', { max: 1 })
  t.equal(events.length, 1)
  await consumers.ack('growing', lease ?? '')
  const status = (await consumers.list()).find(({ name }) => name === 'growing')
  t.match(status?.token, /^1:\d+,2:\d+$/)
  await consumers.create('grown', { from: status?.token ?? '', filter })
  const all = [...events.map(({ id }) => id), ...(await handleAll('grown'))]
  t.strictSame(all.toSorted(), ['counter/g1/2', 'counter/g2/2', 'counter/g3/2'], 'each once')

  const wanted = { eventTypes: ['Other', 'Added'] }
  await consumers.reset('growing', { filter: { eventTypes: ['Added'] } })
  await handleAll('growing')
  await consumers.reset('growing', { filter: wanted, backfill: ['Added'] })
  await t.rejects(
    consumers.reset('growing', { filter }),
    { message: /still getting what it has missed/ },
    'it would get once more what it had before',
  )
  const missed = ['counter/g1/1', 'counter/g2/1', 'counter/g3/1']
  const found = (await handleAll('growing')).filter(id => id.startsWith('counter/g'))
  t.strictSame(found, missed, 'those from before it wanted them, and no others')
  await add('g1')
  await consumers.reset('growing', { filter: wanted, backfill: true })
  t.strictSame(await handleAll('growing'), ['counter/g1/3'], 'nothing else is left')
  await t.rejects(consumers.reset('growing', { from: 'now', backfill: true }), {
    message: /backfill is true; allowed: only with a filter, and without from/,
  })

  const parking = await consumers.pull('growing')
  await consumers.create('parking', { from: status?.token ?? '', maxAttempts: 1 })
  t.notOk(parking.lease)
  const failed = await consumers.pull('parking')
  await consumers.nack('parking', failed.lease ?? '', { error: 'no' })
  await t.rejects(consumers.reset('parking', { filter }), {
    code: 'INVALID_ARGUMENT',
    message: /parking has parked an event, and would forget that: retry or drop it first/,
  })
  await t.rejects(consumers.reset('parking', {}), {
    message: /from is missing; allowed: start, now, a token/,
  })
  for (const name of ['growing', 'grown', 'parking']) await consumers.remove(name)
})

t.test(
  'on the command line a program gets each event, and says by its exit code what became of it',
  async t => {
    const url = ['--url', server.url ?? '']
    const io = createMemoryIo(t.testdir(), { env: { PATH: process.env['PATH'] ?? '' } })
    const program =
      'read event; [ $GLYN_ATTEMPT = 2 ] && echo "$GLYN_IDEMPOTENCY_KEY" || { echo no ink >&2; exit 3; }'
    t.match(await runCli(io.cwd, ['consume', 'programs', ...url]), { code: 5, err: /no consumer "programs"/ })
    await consumers.create('programs')
    const ended = run(['consume', 'programs', ...url, '--', 'sh', '-c', program], io)
    await node.execute('counter', 'cli', { type: 'Add', data: { by: 1 } })
    await eventually(() => io.out() !== '', 'the program is done')
    t.equal(io.out(), 'programs:counter/cli/1\n')
    t.equal(io.err(), 'counter/cli/1: sh ended with exit code 3: no ink\n')
    io.signal('SIGTERM')
    t.equal(await ended, 0)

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
  t.match(problems, [/consumer http has parked an event that it failed at: glyn-node consumers parked http/])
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
