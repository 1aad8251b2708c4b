// `listen` and `announce` take host:port, as `bootstrap` does.
import { join } from 'node:path'
import t from 'tap'
import { connect } from '../../src/client/connect.ts'
import { createNode } from '../../src/node/create-node.ts'
import { createFolder } from '../support/memory-io.ts'

t.test('a node listens on host:port', async t => {
  const settings = { topic: 'bank', partitions: 1, dataDirectory: join(await createFolder(t), 'data') }
  async function addressWith(options: object): Promise<string> {
    const node = await createNode({ ...settings, ...options })
    const [address] = node.addresses()
    await node.close()
    return address
  }
  const first = await addressWith({ listen: ['127.0.0.1:0'] })
  t.match(first, /^\/ip4\/127\.0\.0\.1\/tcp\/[1-9]/)
  t.equal(await addressWith({ listen: ['127.0.0.1:0'] }), first, 'it keeps the port that it has chosen')
  t.match(await addressWith({ announce: ['localhost:4001'] }), '/dns/localhost/tcp/4001/')
  await t.rejects(addressWith({ listen: ['0.0.0.0:0'] }), { code: 'INSECURE_LISTEN' })
  await t.rejects(addressWith({ listen: ['127.0.0.1:65536'] }), /allowed: host:port/)

  const node = await createNode({ ...settings, listen: ['localhost:0'] })
  t.teardown(() => node.close())
  const [, port] = /\/tcp\/(\d+)/.exec(node.addresses()[0])
  const client = await connect(`localhost:${port}`)
  t.teardown(() => client.close())
  t.equal((await client.status()).node.peerId, node.peerId, 'a name works too')
})
