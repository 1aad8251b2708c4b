// The thread of a handler file, and which call is to blame for what becomes of it.
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import t from 'tap'
import type { EventEnvelope } from '../../../src/core/events/event.ts'
import { silentLog } from '../../../src/core/log.ts'
import { systemClock } from '../../../src/platform/system-clock.ts'
import { listPluginFiles } from '../../../src/plugin/plugin-files.ts'
import { createHandlerThread } from '../../../src/readers/handler/handler-thread.ts'

t.setTimeout(60_000)

t.test('a call that goes on after its leadership is ended, and blamed on no other', async t => {
  const directory = t.testdir({
    'loops.ts': `export default { name: 'loops', timeoutMs: 30_000, handle({ id }) { while (id === 'bad'); } }`,
  })
  const { files } = await listPluginFiles(directory)
  const [plugin] = files
  if (plugin === undefined) throw new Error('there is no file')
  let speed = 1
  const thread = createHandlerThread({
    plugin,
    clock: { ...systemClock, after: (delayMs, action) => systemClock.after(delayMs / speed, action) },
    log: silentLog,
    onLoaded() {},
    onSent() {},
  })
  t.teardown(() => thread.close())
  await thread.start()
  const call = (id: string, signal: AbortSignal) =>
    thread.call({ event: { id, metadata: {} } as EventEnvelope, idempotencyKey: id, attempt: 1 }, signal)

  const leadership = new AbortController()
  const bad = call('bad', leadership.signal)
  speed = 100
  leadership.abort()
  speed = 1
  await t.rejects(bad, { code: 'UNAVAILABLE' })
  await t.resolves(call('good', new AbortController().signal))
  t.match(thread.lastError(), { message: /an interrupted call did not return/ })
})

t.test(
  'an event that is too deep for a structured clone is delivered, as are the others of its batch',
  async t => {
    const directory = t.testdir({
      'depth.ts': `export default {
  name: 'depth',
  handle({ data }) {
    let levels = 0
    for (let part = data; part !== undefined; part = part[0]) levels += 1
    throw new Error(levels + ' levels')
  },
}`,
    })
    const [plugin] = (await listPluginFiles(directory)).files
    const thread = createHandlerThread({
      plugin,
      clock: systemClock,
      log: silentLog,
      onLoaded() {},
      onSent() {},
    })
    t.teardown(() => thread.close())
    // Calls that wait for the thread share one message.
    const calls = [1, 100_000, 2].map(levels => {
      const event = {
        id: `${levels}`,
        metadata: {},
        data: JSON.parse('['.repeat(levels) + ']'.repeat(levels)),
      }
      const handling = { event, idempotencyKey: event.id, attempt: 1 }
      return thread.call(handling, new AbortController().signal).catch(({ message }) => message)
    })
    await thread.start()
    t.match(await Promise.all(calls), [/^1 levels/, /^100000 levels/, /^2 levels/])
  },
)

t.test('the node is told to which aggregates a handler in a thread sends commands', async t => {
  const outcome = { type: 'rejected', code: 'full', message: 'full', details: null, commandId: 'c' }
  const server = createServer((request, response) => {
    request.resume()
    response.writeHead(422, { 'content-type': 'application/json' }).end(JSON.stringify(outcome))
  })
  await new Promise<void>(resolve => server.listen(0, '127.0.0.1', resolve))
  t.teardown(() => server.close())
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const directory = t.testdir({
    'refill.ts': `import { connect } from 'glyn-node'
export default {
  name: 'refill',
  async handle() {
    const client = await connect('${url}', { lazy: true })
    await client.execute('stock', 'gadget', { type: 'Restock', data: {} }).finally(() => client.close())
  },
}`,
  })
  const { files } = await listPluginFiles(directory)
  const [plugin] = files
  if (plugin === undefined) throw new Error('there is no file')
  const sent: string[] = []
  const thread = createHandlerThread({
    plugin,
    clock: systemClock,
    log: silentLog,
    onLoaded() {},
    onSent: (handler, type) => void sent.push(`${handler} ${type}`),
  })
  t.teardown(() => thread.close())
  await thread.start()
  const event = { id: 'order/a/1', commandId: 'c', metadata: {} } as EventEnvelope
  await thread.call({ event, idempotencyKey: 'k', attempt: 1 }, new AbortController().signal)
  t.strictSame(sent, ['refill stock'])
})
