// `speed` and `flow` report the routes of the whole cluster.
import t from 'tap'
import { defineRoute } from '../../src/index.ts'
import { createTestCluster } from '../../src/testing/index.ts'
import { application, ticket } from '../features/users/help-desk.ts'

t.test('routes have their own fields, and leave the released lists alone', async t => {
  const route = (path, handle) => defineRoute({ method: 'POST', path, access: 'anyone', handle })
  const routes = {
    open: route('/open/:id', async (_request, { params: { id }, asApplication }) => {
      await asApplication.execute(ticket, id, { type: 'Open', data: { text: 'hello' } })
      return Response.json(await asApplication.loadAggregate(ticket, id))
    }),
    broken: route('/broken', (_request, { asApplication }) => asApplication.query('invented', 'get', {})),
    idle: route('/idle', () => new Response()),
  }
  const cluster = await createTestCluster({ ...application, nodes: 3, partitions: 1, routes })
  t.teardown(() => cluster.close())
  for (const path of ['/open/a', '/open/b', '/broken'])
    await (await cluster.fetch(path, { method: 'POST' })).text()
  for (const node of cluster.nodes) {
    const { boxes, routes: drawn } = await node.flow()
    const box = boxes.findIndex(({ name }) => name === 'ticket')
    t.match(drawn, [
      { name: 'broken', failed: 1, calls: [] },
      { name: 'idle', methods: ['POST'], path: '/idle', failed: 0, calls: [] },
      { name: 'open', failed: 0, calls: ['execute', 'load'].map(method => ({ box, method, count: 2 })) },
    ])
    const speed = await node.speed()
    t.same(Object.fromEntries(speed.routes.map(({ name, count }) => [name, count])), {
      '/open/:id': 2,
      '/broken': 1,
    })
    t.notOk([...speed.items, ...boxes].some(({ kind }) => kind.startsWith('route')))
  }
})
