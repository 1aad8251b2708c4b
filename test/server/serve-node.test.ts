// The order in which a node and its server close.
import t from 'tap'
import { silentLog } from '../../src/core/log.ts'
import { serveNode } from '../../src/server/serve-node.ts'
import { startMemoryNode } from '../support/memory-node.ts'

t.test('without a stop delay, close refuses calls even if the node is already closing', async t => {
  const node = await startMemoryNode(t)
  const closed = Promise.withResolvers()
  const served = await serveNode({
    server: { log: silentLog, tcp: { host: '127.0.0.1', port: 0, token: 'master' } },
    // A removed node closes itself, and never calls `onStopping`.
    create: async () => ({ ...node, close: () => closed.promise }),
  })
  const closing = served.close()
  const response = await fetch(`${served.url}/v1/cluster`, { headers: { authorization: 'Bearer master' } })
  const body = await response.json()
  closed.resolve()
  await closing
  t.match(body, { error: { code: 'SHUTTING_DOWN' } })
})
