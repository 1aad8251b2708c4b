// The errors that a user reads when a real PostgreSQL refuses the store. None contains the password.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { ErrorCode } from '../../src/core/errors.ts'
import type { PostgresOptions } from '../../src/store/postgres/postgres-options.ts'
import { openLeader } from '../support/postgres-log.ts'
import { startPostgres } from '../support/postgres-server.ts'
import { errorOf, openError, password } from './postgres-open-error.ts'

t.test('each refusal of a real server has a code and advice', async t => {
  const server = await startPostgres()
  t.teardown(() => server.stop())
  server.sql(`create role closed login password '${password}'; create role guest login; create database bank;
    create database latin encoding 'SQL_ASCII' template template0; create database readonly;
    alter database readonly set default_transaction_read_only = on`)
  const hba = join(server.folder, 'data', 'pg_hba.conf')
  writeFileSync(
    hba,
    `host all closed 127.0.0.1/32 scram-sha-256\nhost all stranger all reject\n${readFileSync(hba, 'utf8')}`,
  )
  server.sql('select pg_reload_conf()')

  const cases: readonly (readonly [string, Partial<PostgresOptions>, ErrorCode, RegExp])[] = [
    [server.url({ user: 'closed', password: 'x' }), {}, 'INVALID_CONFIGURATION', /user or password is wrong/],
    [server.url({ user: 'closed' }), {}, 'INVALID_CONFIGURATION', /requires a password/],
    [
      server.url({ user: 'nobody', password }),
      {},
      'INVALID_CONFIGURATION',
      /does not allow this user to connect/,
    ],
    [server.url({ user: 'stranger', password }), {}, 'INVALID_CONFIGURATION', /pg_hba.conf/],
    [
      server.url({ database: 'nowhere', password }),
      {},
      'INVALID_CONFIGURATION',
      /does not exist; create it with createdb/,
    ],
    [server.url({ database: 'latin' }), {}, 'INVALID_CONFIGURATION', /encoding SQL_ASCII, .*allowed: UTF8/],
    [server.url({ database: 'readonly' }), {}, 'STORE_READ_ONLY', /database is read-only/],
    [server.url({ user: 'guest', database: 'bank' }), {}, 'STORE_READ_ONLY', /may not create the tables/],
    [`${server.connectionString}?sslmode=verify-full`, {}, 'INVALID_CONFIGURATION', /does not support TLS/],
  ]
  for (const [connectionString, options, code, message] of cases) {
    const error = await openError({ connectionString, connectTimeoutMs: 20_000, ...options })
    t.equal(error.code, code, `${connectionString}: ${error.message}`)
    t.match(error.message, message)
    t.match(error.message, /postgres:\/\/127.0.0.1|postgres store/)
    t.notMatch(error.message, new RegExp(password))
  }

  t.test('a right that is missing later, a table that is gone', async t => {
    server.sql('create schema glyn authorization guest')
    const { store, next, commit } = await openLeader(t, { connectionString: server.url({ user: 'guest' }) })
    server.sql('revoke insert on glyn.log from guest')
    t.match(await errorOf(() => commit(next())), { code: 'STORE_READ_ONLY', message: /lacks a privilege/ })
    server.sql('drop table glyn.partitions')
    t.match(await errorOf(() => store.note(1)), {
      code: 'EVENT_STORE_ERROR',
      message: /tables of the store are missing/,
    })
  })
})
