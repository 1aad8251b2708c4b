// The threads of routes start beside the rest of a node.
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Worker } from 'node:worker_threads'
import t from 'tap'
import { silentLog } from '../../../src/core/log.ts'
import { createNode } from '../../../src/node/create-node.ts'
import { createFolder } from '../../support/memory-io.ts'

t.test('a start that fails while routes are loading leaves none of their threads', async t => {
  const configDirectory = await createFolder(t)
  await mkdir(join(configDirectory, 'routes'))
  const route = `export default { method: 'GET', path: '/ping', access: 'anyone', handle: () => new Response('pong') }`
  await writeFile(join(configDirectory, 'routes/ping.js'), route)
  const threads: Worker[] = []
  process.on('worker', thread => thread.threadName === 'glyn-route' && threads.push(thread))
  const starting = createNode({
    topic: 'shop',
    dataDirectory: null,
    configDirectory,
    web: { port: 0 },
    // The mesh refuses this without a current secret.
    nextSecret: new Uint8Array(32),
    listen: ['/ip4/127.0.0.1/tcp/0'],
    log: silentLog,
  })
  await t.rejects(starting, { code: 'INVALID_CONFIGURATION' })
  t.strictSame(
    threads.map(({ threadId }) => threadId),
    [-1],
  )
})
