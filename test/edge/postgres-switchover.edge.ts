// The primary changes: the store goes on with the new one, by an address that follows it or by a list of all servers.
import { connect, createServer } from 'node:net'
import t from 'tap'
import { hasCode } from '../../src/core/errors.ts'
import { postgresStore } from '../../src/store/postgres/postgres-store.ts'
import type { SharedStore } from '../../src/store/shared-store.ts'
import { binding, deposit } from '../store/shared-appends.ts'
import { eventually } from '../support/eventually.ts'
import { type PostgresServer, startPostgres } from '../support/postgres-server.ts'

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
  const byAddress = postgresStore({
    connectionString: `postgres://glyn@127.0.0.1:${address.port}/postgres`,
    statementTimeoutMs,
  })
  // Each server of a list has a fifth of the time to answer.
  const byList = postgresStore({ connectionString: both, connectTimeoutMs: 50_000, statementTimeoutMs })
  t.teardown(() => Promise.all([byAddress.close(), byList.close()]))
  await byAddress.open(binding)
  await byList.open(binding)

  /** As a node does it: again, until the store says what became of it. */
  async function write(store: SharedStore, id: string, sequence: number): Promise<void> {
    await eventually(
      async () => {
        try {
          const [result] = await store.append([deposit(id, sequence, `c${sequence}`)])
          return result?.type === 'appended' || result?.type === 'duplicate'
        } catch (error) {
          if (!hasCode(error, 'UNAVAILABLE')) throw error
          return false
        }
      },
      `event ${sequence + 1} of ${id} is written`,
    )
  }
  const hasEverything = (standby: PostgresServer): boolean =>
    standby.sql('select count(*) from glyn.events') === one.sql('select count(*) from glyn.events')

  await write(byAddress, 'address', 0)
  await write(byList, 'list', 0)

  await t.test('a standby is refused until the address leads to the primary', async t => {
    // Only a standby that is connected is given everything at a shutdown.
    const streaming = `select count(*) from pg_stat_replication where state = 'streaming'`
    await eventually(() => one.sql(streaming) === '1', 'the standby follows')
    await one.shutDown()
    two.sql('select pg_promote()')
    one.follow(two)
    await one.start()
    const refused = { code: 'UNAVAILABLE', retryable: true, message: /the server is a standby/ }
    await t.rejects(byAddress.append([deposit('address', 1, 'c1')]), refused)
    await t.rejects(byAddress.heads(), refused, 'nor is it read: it may lag')
    await write(byList, 'list', 1)
    target = two.port
    await write(byAddress, 'address', 1)
    t.strictSame(await byAddress.sequences([{ type: 'bank_account', id: 'address' }]), [2])
  })

  await t.test('who wants to may read from a standby, and cannot write there', async t => {
    await eventually(() => hasEverything(two), 'the standby has everything')
    const reader = postgresStore({ connectionString: `${one.connectionString}?target_session_attrs=any` })
    t.teardown(() => reader.close())
    await reader.open(binding)
    t.equal((await reader.statistics()).events, 4)
    await t.rejects(reader.append([deposit('reader', 0, 'c')]), { code: 'STORE_READ_ONLY' })
  })

  await t.test('a primary that says nothing more does not hold up who can reach the new one', async t => {
    await byAddress.heads()
    two.signal('SIGSTOP')
    t.teardown(() => two.signal('SIGCONT'))
    target = one.port
    const before = connections
    const started = performance.now()
    const pending = Promise.all([write(byList, 'list', 2), write(byAddress, 'address', 2)])
    // A failover takes its time.
    await eventually(
      () => connections >= before + 2,
      'two looks for a new primary have found a standby',
      120_000,
    )
    one.sql('select pg_promote()')
    await pending
    t.ok(performance.now() - started < statementTimeoutMs, 'before the deadline of the statement')
    t.strictSame(await byList.sequences([{ type: 'bank_account', id: 'list' }]), [3])
  })
})
