import { createServer } from 'node:net'
import t from 'tap'
import type { ErrorCode } from '../../src/core/errors.ts'
import { toStoreError } from '../../src/store/postgres/postgres-errors.ts'
import { checkPostgresOptions, type PostgresOptions } from '../../src/store/postgres/postgres-options.ts'
import { errorOf, openError, password } from './postgres-open-error.ts'

t.test('options that are not allowed are named', async t => {
  const connectionString = `postgres://bank:${password}@db.example/bank`
  const cases: readonly (readonly [PostgresOptions, RegExp])[] = [
    [{ connectionString: '' }, /connectionString is not a PostgreSQL URL; allowed: postgres:/],
    [{ connectionString: `mysql://bank:${password}@db/bank` }, /connectionString is not a PostgreSQL URL/],
    [{ connectionString: `postgres://bank:${password}/@db/bank` }, /cannot be read; .*\/ is %2F/],
    [{ connectionString: `postgres://bank:12#${password}@db/bank` }, /cannot be read; .* # is %23/],
    [
      { connectionString: `postgres://bank:${password}@one:1,two:2,three/bank?port=1,2` },
      /different numbers of ports and hosts/,
    ],
    [{ connectionString, schema: 'Bank' }, /schema is "Bank"; allowed: 1 to 63 lower-case letters/],
    [{ connectionString, schema: 'pg_bank' }, /schema is "pg_bank"/],
    [{ connectionString, schema: 'a; drop table events' }, /schema is "a; drop table events"/],
    [{ connectionString: `${connectionString}?target_session_attrs=any` }, /needs the primary/],
    [{ connectionString, poolSize: 0 }, /poolSize is 0; allowed: a whole number from 1 to 500/],
    [{ connectionString, statementTimeoutMs: 1.5 }, /statementTimeoutMs is 1.5/],
    [{ connectionString, connectTimeoutMs: Number.NaN }, /connectTimeoutMs is NaN/],
  ]
  for (const [options, message] of cases) {
    const error = await errorOf(() => checkPostgresOptions(options))
    t.equal(error.code, 'INVALID_CONFIGURATION', String(message))
    t.match(error.message, message)
    t.notMatch(error.message, new RegExp(password))
  }
  const missing = await openError({ connectionString: `${connectionString}?sslrootcert=/no/such/file` })
  t.match(missing, { code: 'INVALID_CONFIGURATION', message: /ENOENT.*files for sslrootcert/ })
  t.notMatch(missing.message, new RegExp(password))
})

t.test('the location names host, port, database and schema, and no secret', async t => {
  for (const [connectionString, schema, location] of [
    [`postgres://bank:${password}@db.example/bank`, 'glyn', 'postgres://db.example:5432/bank'],
    [`postgresql://bank:%40@[::1]:7/bank?sslmode=verify-full`, 'two', 'postgres://[::1]:7/bank?schema=two'],
    [`postgres://b:c@/bank?host=/run/pg`, 'glyn', 'postgres:///bank?host=/run/pg&port=5432'],
    [`postgres://db/bank?password=${password}&user=u`, 'glyn', 'postgres://db:5432/bank'],
    ['postgres://b:p%zz@db/bank%zz', 'glyn', 'postgres://db:5432/bank%zz'],
    [`postgres://b:${password}@one,[::1]:7/bank?sslmode=require`, 'glyn', 'postgres://one:5432,[::1]:7/bank'],
    ['postgres://b@/bank?host=one,two&port=7', 'two', 'postgres://one:7,two:7/bank?schema=two'],
  ] as const) {
    t.equal(checkPostgresOptions({ connectionString, schema }).location, location)
  }
})

t.test('what the database says has a code of ours and says what to do', async t => {
  const cases: readonly (readonly [string, ErrorCode, RegExp])[] = [
    ['53100', 'STORE_FULL', /disk of the database is full; free disk space/],
    ['25006', 'STORE_READ_ONLY', /a standby/],
    ['57P01', 'UNAVAILABLE', /may have been written/],
    ['25P04', 'UNAVAILABLE', /may have been written/],
    ['08006', 'UNAVAILABLE', /may have been written/],
    ['53300', 'UNAVAILABLE', /max_connections/],
    ['57014', 'UNAVAILABLE', /a statement timed out/],
    ['40001', 'TRANSACTION_FAILED', /rolled back repeatedly/],
    ['XX001', 'STORE_CORRUPT', /restore a backup/],
    ['58030', 'EVENT_STORE_ERROR', /disk of the database failed/],
    ['22021', 'EVENT_STORE_ERROR', /PostgreSQL returned an error/],
    ['EHOSTUNREACH', 'UNAVAILABLE', /firewalls/],
    ['SELF_SIGNED_CERT_IN_CHAIN', 'INVALID_CONFIGURATION', /sslrootcert=<file>/],
  ]
  for (const [code, ours, message] of cases) {
    const error = toStoreError(Object.assign(new Error('as it says'), { code }), 'postgres://db:5432/bank')
    t.match(error, { code: ours, details: { postgres: code } })
    t.match(error.message, message)
    t.match(error.message, /^store postgres:\/\/db:5432\/bank: .*as it says/)
  }
})

t.test('nobody there', async t => {
  const probe = createServer(socket => socket.on('error', () => {}).resume())
  await new Promise<void>(resolve => probe.listen(0, '127.0.0.1', resolve))
  const address = probe.address()
  const port = typeof address === 'object' ? address?.port : 0
  const silent = await openError({
    connectionString: `postgres://bank:${password}@127.0.0.1:${port}/bank`,
    connectTimeoutMs: 400,
  })
  t.match(silent, { code: 'UNAVAILABLE', retryable: true, message: /did not answer in time/ })
  await new Promise(resolve => probe.close(resolve))

  const refused = await openError({ connectionString: `postgres://bank:${password}@127.0.0.1:${port}/bank` })
  t.match(refused, { code: 'UNAVAILABLE', retryable: true })
  t.match(
    refused.message,
    new RegExp(`^store postgres://127.0.0.1:${port}/bank: nothing listens there; start`),
  )
  const unknown = await openError({
    connectionString: `postgres://bank:${password}@no-such-host.invalid/bank`,
  })
  t.match(unknown, { code: 'UNAVAILABLE', message: /the host name is not known/ })
  const socket = await openError({ connectionString: 'postgres:///bank?host=/no/such/folder' })
  t.match(socket, { code: 'UNAVAILABLE', message: /there is no socket/ })
  for (const { message } of [silent, refused, unknown]) t.notMatch(message, new RegExp(password))
})
