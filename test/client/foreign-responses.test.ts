// A proxy can answer a call itself, with a status of success. No client takes that for the node's result.
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import t from 'tap'
import { createControlClient } from '../../src/client/control-client.ts'
import { createClient } from '../../src/client/fetch/index.ts'

const command = { type: 'Add', data: {} }
const outcome = { type: 'rejected', commandId: 'c', code: 'closed', message: 'closed' }
const responses = [
  { status: 200, body: '' },
  { status: 204, body: '' },
  { status: 200, body: '{"message":"maintenance"}' },
  { status: 422, body: '{"message":"blocked"}' },
]

for (const { status, body } of responses) {
  t.test(`status ${status} with the body '${body}' is no result`, async t => {
    const proxy = createServer((request, response) => {
      response.setHeader('content-type', 'application/json')
      if (request.url?.startsWith('/node/')) response.writeHead(422).end(JSON.stringify(outcome))
      else response.writeHead(status).end(body)
    })
    await once(proxy.listen(0, '127.0.0.1'), 'listening')
    t.teardown(() => proxy.close().closeAllConnections())
    const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`
    const client = createControlClient({ url })
    t.teardown(() => client.close())

    const foreign = { code: 'UNAVAILABLE', message: /check that it is a glyn-node/ }
    await t.rejects(client.execute('counter', 'a', command), foreign)
    if (body === '') {
      await t.rejects(client.query('sum', 'all', {}), foreign)
      await t.rejects(client.queryJson('sum', 'all', {}), foreign)
      await t.rejects(client.status(), foreign)
    }
    const page = createClient({ url: [url, `${url}/node`] })
    t.strictSame(await page.execute('counter', 'a', command), outcome, 'the next address is tried')
  })
}
