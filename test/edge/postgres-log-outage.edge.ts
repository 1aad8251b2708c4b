// Nodes whose log is in PostgreSQL fail fast while the database is down, and resume without help.
import t from 'tap'
import { createNode, type GlynNode, postgresLog } from '../../src/index.ts'
import { counter } from '../support/counter.ts'
import { eventually } from '../support/eventually.ts'
import { startPgBouncer } from '../support/pgbouncer.ts'
import { startPostgres } from '../support/postgres-server.ts'

t.setTimeout(600_000)

const add = (node: GlynNode, commandId: string, options: { timeoutMs: number; retry?: boolean }) =>
  node.execute('counter', 'c', { type: 'Add', data: { by: 1 } }, { commandId, ...options })

/** A command that is in flight when its leader steps down fails, and the client retries it with the same id. */
async function addOnce(node: GlynNode, commandId: string): Promise<void> {
  const isAccepted = (): Promise<boolean> =>
    add(node, commandId, { timeoutMs: 10_000, retry: true }).then(
      ({ type }) => type === 'accepted',
      error => (error.retryable === true ? false : Promise.reject(error)),
    )
  await eventually(isAccepted, `${commandId} is accepted`, 120_000)
}

t.test('two nodes, one of them behind PgBouncer', async t => {
  const server = await startPostgres()
  const pooler = await startPgBouncer(server)
  const nodes: GlynNode[] = []
  const failures: unknown[] = []
  t.teardown(async () => {
    server.signal('SIGCONT')
    await Promise.all(nodes.map(node => node.close()))
    await pooler.stop()
    await server.stop()
  })
  for (const { connectionString } of [pooler, server])
    nodes.push(
      await createNode({
        topic: 'outage',
        dataDirectory: null,
        store: postgresLog({ connectionString }),
        aggregates: [counter],
        partitions: 4,
        mdns: false,
        onFatal: error => void failures.push(error),
      }),
    )
  const { clusterId } = nodes[0] as GlynNode
  t.equal(nodes[1]?.clusterId, clusterId)
  await Promise.all(nodes.map((node, number) => addOnce(node, `first ${number}`)))

  const outages = {
    crashes: { begin: () => server.kill(), end: () => server.start() },
    freezes: { begin: () => server.signal('SIGSTOP'), end: () => server.signal('SIGCONT') },
  }
  let total = nodes.length
  for (const [name, { begin, end }] of Object.entries(outages)) {
    await begin()
    // The calls would hang until the test's timeout if they ignored their deadline.
    const fails = (node: GlynNode, number: number) =>
      t.rejects(
        add(node, `${name} ${number}`, { timeoutMs: 1000 }),
        { code: 'UNAVAILABLE', retryable: true },
        name,
      )
    await Promise.all(nodes.map(fails))
    for (const node of nodes)
      await eventually(
        async () => (await node.status()).database?.problem != null,
        'status reports the outage',
      )

    await end()
    await Promise.all(nodes.map((node, number) => addOnce(node, `${name} ${number}`)))
    total += nodes.length
    const stored = server.sql(
      `select count(*), max(sequence) from glyn.history where aggregate_type = 'counter'`,
    )
    t.equal(stored, `${total}|${total}`, `after the database ${name}, each retried command counts once`)
    for (const node of nodes) await eventually(() => node.readiness().isReady, 'the node is ready again')
  }
  t.same(failures, [], 'no node has stopped')
})
