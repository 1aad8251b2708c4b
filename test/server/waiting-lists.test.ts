// The answers to a list of commands after its wait. The test plays the intake, so that nothing depends on time.
import fastify from 'fastify'
import t, { type Test } from 'tap'
import { GlynError, toErrorBody } from '../../src/core/errors.ts'
import { countRefusals, earlyRefusal } from '../../src/core/failures/overload.ts'
import { silentLog } from '../../src/core/log.ts'
import { setCaller, unnamed } from '../../src/server/access/callers.ts'
import { createMetrics } from '../../src/server/metrics/metrics.ts'
import { addCommandsRoute } from '../../src/server/routes/commands-route.ts'
import { startMemoryNode } from '../support/memory-node.ts'

async function serve(t: Test, { waitedMs = 0, isRefused = false, stalledMs = 0 }) {
  const refusals = countRefusals({ now: () => 0 })
  const node = await startMemoryNode(t, { serverOverload: refusals.recent })
  const seen = { lists: 0, answers: 0 }
  function enter(list): void {
    seen.lists += 1
    list.start(waitedMs, isRefused ? earlyRefusal('node', 1, waitedMs) : undefined, () => (seen.answers += 1))
  }
  function refuseLate(timeoutMs: number): void {
    if (stalledMs >= timeoutMs) throw new GlynError('TIMEOUT', 'stalled')
  }
  const metrics = createMetrics(() => node)
  t.teardown(() => metrics.close())
  const app = fastify({ forceCloseConnections: true })
  t.teardown(() => app.close())
  app.addHook('onRequest', async request => setCaller(request, unnamed('the test')))
  addCommandsRoute(app, {
    node: () => node,
    intake: { enter, refusals, noteConnection() {} },
    stallWatch: { refuseLate },
    metrics,
    audit: { refused() {} },
    errorBodyFor: (_, error) => toErrorBody(error),
    log: silentLog,
  })
  const url = await app.listen({ host: '127.0.0.1', port: 0 })
  async function post(...options: object[]) {
    const commands = options.map(one => ({
      type: 'counter',
      id: 'a',
      command: 'Add',
      data: { by: 1 },
      ...one,
    }))
    const response = await fetch(`${url}/v1/commands`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ commands }),
    })
    return (await response.text())
      .trim()
      .split('\n')
      .sort()
      .map(line => JSON.parse(line))
  }
  return { node, post, seen, metrics }
}

t.test('a refusal spares retries and much more patient commands, and status reports it', async t => {
  const { node, post, seen } = await serve(t, { waitedMs: 1000, isRefused: true })
  await node.execute('counter', 'a', { type: 'Add', data: { by: 1 } }, { commandId: 'lost' })
  t.match(await post({}, { commandId: 'lost', retry: true }, { timeoutMs: 60_000 }), [
    { error: { code: 'OVERLOADED', retryable: true, details: { queueWaitMs: 1000 } } },
    { outcome: { type: 'accepted', sequence: 1 } },
    { outcome: { type: 'accepted', sequence: 2 } },
  ])
  t.match(await node.loadAggregate('counter', 'a'), { sequence: 2 })
  t.equal(seen.answers, 3)
  t.match(JSON.stringify((await node.status()).problems), /is overloaded, and has refused 1 command/)
})

t.test('the metrics count each refused command as failed, with its code', async t => {
  const { post, metrics } = await serve(t, { waitedMs: 1000, isRefused: true })
  await post({}, {})
  const { text } = await metrics.expose()
  t.match(text, 'glyn_commands_total{result="failed"} 2\n')
  t.match(text, 'glyn_command_errors_total{code="OVERLOADED"} 2\n')
})

t.test('a retry whose time is up is not executed, and its outcome stays open', async t => {
  const { node, post } = await serve(t, { waitedMs: 10_000, isRefused: true })
  t.match(await post({ commandId: 'lost', retry: true }), [{ error: { code: 'TIMEOUT' } }])
  t.strictSame(node.executed, [])
})

t.test('the wait counts against the timeout, and a stall during it does not count twice', async t => {
  const { node, post } = await serve(t, { waitedMs: 40_000, stalledMs: 40_000 })
  t.match(await post({ timeoutMs: 60_000 }), [{ outcome: { type: 'accepted' } }])
  t.match(node.executed, [{ options: { timeoutMs: 20_000 } }])
})

t.test('a list that was buffered during a long stall is judged at once', async t => {
  const { post, seen } = await serve(t, { stalledMs: 20_000 })
  t.match(await post({}, { timeoutMs: 60_000 }), [
    { error: { code: 'TIMEOUT' } },
    { outcome: { sequence: 1 } },
  ])
  t.equal(seen.lists, 0)
})
