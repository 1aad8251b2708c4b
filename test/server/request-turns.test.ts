// Requests start together at the end of an event loop turn. Their order and their cancellation must survive that wait.

import { AsyncLocalStorage } from 'node:async_hooks'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import t, { type Test } from 'tap'
import { type Log, silentLog } from '../../src/core/log.ts'
import { createControlServer } from '../../src/server/control-server.ts'
import { createRequestTurns } from '../../src/server/request-turns.ts'
import { eventually } from '../support/eventually.ts'
import { startMemoryNode } from '../support/memory-node.ts'
import { isWindows } from '../support/platforms.ts'

async function serve(t: Test, log: Log = silentLog) {
  const node = await startMemoryNode(t)
  const server = await createControlServer({
    node,
    tcp: { host: '127.0.0.1', port: 0 },
    log,
    accessLog: true,
  })
  t.teardown(() => server.close())
  const socket: Socket = connect(Number(new URL(server.url ?? '').port), '127.0.0.1')
  await once(socket, 'connect')
  return { node, socket: socket.resume() }
}

function addRequest(by: number): string {
  const body = JSON.stringify({ command: 'Add', data: { by } })
  const headers = `host: localhost\r\ncontent-type: application/json\r\ncontent-length: ${body.length}`
  return `POST /v1/aggregates/counter/a/commands HTTP/1.1\r\n${headers}\r\n\r\n${body}`
}

t.test(
  'the requests of one turn start in order, and a request that they cause gets the next turn',
  async t => {
    const inTurn = createRequestTurns()
    const started: string[] = []
    await new Promise<void>(resolve => {
      inTurn(() => {
        started.push('first')
        inTurn(() => {
          started.push('third')
          resolve()
        })
      })
      inTurn(() => started.push('second'))
      t.strictSame(started, [])
    })
    t.strictSame(started, ['first', 'second', 'third'])
  },
)

t.test('each request of a turn keeps its own async context, such as its trace', async t => {
  const inTurn = createRequestTurns()
  const trace = new AsyncLocalStorage()
  const start = (name: string) =>
    new Promise(resolve => trace.run(name, () => inTurn(() => resolve(trace.getStore()))))
  t.strictSame(await Promise.all([start('a'), start('b')]), ['a', 'b'])
})

t.test(
  'pipelined commands take effect in order, even if the caller disconnects right after them',
  { skip: isWindows && 'Windows reports the disconnect together with the requests, which cancels them' },
  async t => {
    const { node, socket } = await serve(t)
    socket.end([1, 2, 3].map(addRequest).join(''))
    const amounts = async (): Promise<unknown[]> =>
      (await node.loadEvents('counter', 'a')).map(({ data }) => data)
    await eventually(async () => (await amounts()).length === 3, 'all commands were executed')
    t.match(await amounts(), [{ by: 1 }, { by: 2 }, { by: 3 }])
  },
)

t.test('a call is cancelled if its caller disconnects during the access check', async t => {
  const closed = Promise.withResolvers<void>()
  const { node, socket } = await serve(t, { ...silentLog, info: () => closed.resolve() })
  const { token } = await node.tokens.create('reader', { may: ['metrics'] })
  // The missing permission makes the server refresh its tokens.
  node.learnAccessTokens = async () => {
    socket.destroy()
    await closed.promise
    await node.tokens.allow('reader', ['query sum'])
  }
  const asked = Promise.withResolvers<boolean | undefined>()
  node.queryJson = async (_name, _question, _parameters, options) => {
    asked.resolve(options?.signal?.aborted)
    return Buffer.from('null')
  }
  socket.write(
    `GET /v1/queries/sum/echo HTTP/1.1\r\nhost: localhost\r\nauthorization: Bearer ${token}\r\n\r\n`,
  )
  t.equal(await asked.promise, true)
})
