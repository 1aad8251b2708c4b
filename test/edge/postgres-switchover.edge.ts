// The primary changes: the store goes on with the new one, by an address that follows it or by a list of all servers.
import { connect, createServer } from 'node:net'
import t from 'tap'
import { logOf } from '../log-engine/log-store-conformance.ts'
import { eventually } from '../support/eventually.ts'
import { openLeader } from '../support/postgres-log.ts'
import { startPostgres } from '../support/postgres-server.ts'

/** An address whose new connections lead where `to` says, as those of a name that moves; old ones stay. */
async function startAddress(to: () => number): Promise<{ readonly port: number; close(): void }> {
  const server = createServer(near => {
    const far = connect(to(), '127.0.0.1')
    near.pipe(far).pipe(near)
    for (const [one, other] of [
      [near, far],
      [far, near],
    ] as const) {
      one.on('error', () => other.destroy())
      one.on('close', () => other.destroy())
    }
  })
  await new Promise<void>(resolve => server.listen(0, '127.0.0.1', resolve))
  const address = server.address()
  return { port: typeof address === 'object' ? (address?.port ?? 0) : 0, close: () => server.close() }
}

t.setTimeout(600_000)

t.test('a planned switchover, and a failover', async t => {
  const one = await startPostgres({ settings: ['wal_log_hints = on'] })
  t.teardown(() => one.stop())
  const two = await startPostgres({ standbyOf: one })
  t.teardown(() => two.stop())
  let target = one.port
  let connections = 0
  const address = await startAddress(() => {
    connections += 1
    return target
  })
  t.teardown(() => address.close())
  const both = `postgres://glyn@127.0.0.1:${one.port},127.0.0.1:${two.port}/postgres`
  const statementTimeoutMs = 60_000
  const connectionString = `postgres://glyn@127.0.0.1:${address.port}/postgres`
  const byAddress = await openLeader(t, { connectionString, connectTimeoutMs: 5000, statementTimeoutMs }, 1)
  // Each server of a list has a fifth of the time to answer.
  const byList = await openLeader(
    t,
    { connectionString: both, connectTimeoutMs: 50_000, statementTimeoutMs },
    2,
  )
  await byAddress.write()
  await byList.write()

  await t.test('a standby is refused until the address leads to the primary', async t => {
    // Only a standby that is connected is given everything at a shutdown.
    const streaming = `select count(*) from pg_stat_replication where state = 'streaming'`
    await eventually(() => one.sql(streaming) === '1', 'the standby follows')
    await one.shutDown()
    two.sql('select pg_promote()')
    one.follow(two)
    await one.start()
    const refused = { code: 'UNAVAILABLE', retryable: true, message: /the server is a standby/ }
    const append = byAddress.next()
    await t.rejects(byAddress.commit(append), refused)
    await t.rejects(logOf(byAddress.store, 1), refused, 'nor is it read: it may lag')
    await byList.write()
    target = two.port
    await byAddress.write(append)
    t.equal((await logOf(byAddress.store, 1)).length, 3)
    await eventually(() => one.sql('select count(*) from glyn.history') === '4', 'the standby has everything')
  })

  await t.test('a primary that says nothing more does not hold up who can reach the new one', async t => {
    await logOf(byAddress.store, 1)
    two.signal('SIGSTOP')
    t.teardown(() => two.signal('SIGCONT'))
    target = one.port
    const before = connections
    const started = performance.now()
    const pending = Promise.all([byList.write(), byAddress.write()])
    // A failover takes its time.
    await eventually(
      () => connections >= before + 2,
      'two looks for a new primary have found a standby',
      120_000,
    )
    one.sql('select pg_promote()')
    await pending
    t.ok(performance.now() - started < statementTimeoutMs, 'before the deadline of the statement')
    t.equal((await logOf(byList.store, 2)).length, 4)
  })
})
