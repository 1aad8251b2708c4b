// What a test cluster and a node do to the process of a test: files, sockets, loaded code and fake timers.
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import t from 'tap'
import { root } from '../support/snippets.ts'
import { withoutTapHooks } from '../support/without-tap-hooks.ts'

const hooks = join(root, 'test', 'support', 'resolve-glyn-node.ts')
const urlOf = (path: string): string => JSON.stringify(pathToFileURL(join(root, path)).href)

async function runNode(args: readonly string[]): Promise<string> {
  const command = withoutTapHooks(process.execPath, ['--import', hooks, ...args])
  return (await promisify(execFile)(...command, { timeout: 180_000 })).stdout
}

const runProgram = async (text: string, flags: readonly string[] = []): Promise<unknown> =>
  JSON.parse(await runNode([...flags, '--input-type=module', '-e', text]))

t.setTimeout(600_000)

t.test('a cluster loads lazily, writes no file, opens no socket, and lets the process exit', async t => {
  const program = `
    import { createHook } from 'node:async_hooks'
    import { registerHooks } from 'node:module'
    // The first import of this module opens the standard streams, which are pipes here.
    import 'node:process'
    const loaded = []
    registerHooks({ resolve: (specifier, context, next) => (loaded.push(specifier), next(specifier, context)) })
    const hasNode = () => loaded.some(name => /start-(node|test-cluster)/.test(name))
    const { createTestCluster } = await import('glyn-node/testing')
    const before = hasNode()
    const resources = new Set()
    createHook({ init: (id, type) => resources.add(type) }).enable()
    const cluster = await createTestCluster({ nodes: 3, configDirectory: new URL(${urlOf('examples/orders/config')}) })
    const [a, b] = cluster.nodes
    void b.subscribe({ from: 'now', filter: { aggregateTypes: ['none'] } })[Symbol.asyncIterator]().next()
    void b.consume('worker', () => {}, { create: {} })
    await a.execute('order', 'o-1', { type: 'PlaceOrder', data: { sku: 'widget', quantity: 1 } })
    await cluster.restart('a')
    await cluster.advance('1d')
    const answer = await a.query('orders', 'count', {})
    const forbidden = [...resources].filter(type => /TCP|UDP|PIPE|WORKER|PROCESS|FSEVENT|GETADDR/.test(type))
    console.log(JSON.stringify({ loaded: [before, hasNode()], answer, forbidden }))`
  // Under the permission model, writing a file or starting a thread throws.
  t.strictSame(await runProgram(program, ['--permission', '--allow-fs-read=*', '--allow-addons']), {
    loaded: [false, true],
    answer: [{ status: 'cancelled', orders: 1 }],
    forbidden: [],
  })
})

for (const moment of ['before', 'after']) {
  t.test(
    `with timers faked ${moment} the import, a cluster works and createNode explains itself`,
    async t => {
      const program = `
      import { mock } from 'node:test'
      ${moment === 'before' ? 'mock.timers.enable()' : ''}
      const { createNode } = await import('glyn-node')
      const { createTestCluster } = await import('glyn-node/testing')
      ${moment === 'after' ? 'mock.timers.enable()' : ''}
      const configDirectory = new URL(${urlOf('examples/orders/config')})
      const restock = node => node.execute('stock', 'widget', { type: 'Restock', data: { quantity: 1 } })
      const handlers = [{ name: 'waits', handle: () => new Promise(resolve => setTimeout(resolve, 1)) }]
      const results = {}
      // Jest fakes this function, too.
      const { queueMicrotask } = globalThis
      globalThis.queueMicrotask = () => {}

      const cluster = await createTestCluster({ nodes: 3, configDirectory })
      await cluster.advance('28d')
      results.cluster = (await restock(cluster.nodes[0])).type
      results.orders = (await cluster.nodes[1].query('orders', 'count', {})).length
      globalThis.queueMicrotask = queueMicrotask
      const stuck = await createTestCluster({ configDirectory, handlers, ioTimeoutMs: 20 })
      results.stuck = await restock(stuck.nodes[0]).then(() => stuck.settle()).catch(error => error.code)

      const { default: stock } = await import(${urlOf('examples/orders/config/aggregates/stock.ts')})
      const options = { topic: 'test', dataDirectory: null, partitions: 1, aggregates: [stock] }
      results.refusal = await createNode(options).catch(error => error.code + ': ' + error.message)
      mock.timers.reset()
      const node = await createNode(options)
      mock.timers.enable()
      results.node = (await restock(node)).type
      results.timeout = await node.consumers.create('none', { filter: { aggregateTypes: ['stock'] } })
        .then(() => node.consumers.pull('none', { timeoutMs: 200 })).then(({ events }) => events.length)
      await node.close()
      console.log(JSON.stringify(results))`
      t.match(await runProgram(program), {
        cluster: 'accepted',
        orders: 0,
        stuck: 'TIMEOUT',
        refusal: /^INVALID_CONFIGURATION: createNode needs real timers.*createTestCluster/,
        node: 'accepted',
        timeout: 0,
      })
    },
  )
}
