// What the PostgreSQL adapter decides from the server's answers and the time. `test/edge/postgres-log-*` run its SQL.
import t from 'tap'
import { GlynError } from '../../src/core/errors.ts'
import { silentLog } from '../../src/core/log.ts'
import { createDurableStatements } from '../../src/log-engine/postgres/durable-statements.ts'
import { decodePage, entryValues } from '../../src/log-engine/postgres/entry-rows.ts'
import { findObstacle } from '../../src/log-engine/postgres/find-obstacle.ts'
import { openLogSchema } from '../../src/log-engine/postgres/log-schema.ts'
import { postgresLog } from '../../src/log-engine/postgres/postgres-log.ts'
import { createSnapshotAge, serverIdentitySql } from '../../src/log-engine/postgres/server-facts.ts'
import { kindNumber } from '../../src/store/entry-codec.ts'
import { createChain } from '../store/entries.ts'

const serverError = code => Object.assign(new Error(code), { code })
const failure = (state, code = 'EVENT_STORE_ERROR') =>
  new GlynError(code, state, { cause: serverError(state) })

/** `answer` returns the rows or the error of a statement. */
function connectionsOf(answer) {
  async function query(text) {
    const result = answer(text) ?? []
    if (result instanceof Error) throw result
    return result
  }
  return { location: 'test', run: work => work({ query, transaction: body => body() }) }
}

/** Replaces the adapter's clock until the test ends. */
function manualTime(t) {
  const time = { ms: 0 }
  performance.now = () => time.ms
  t.teardown(() => delete performance.now)
  return time
}

t.test('a write is repeated only after a lock timeout, for about five seconds', async t => {
  const time = manualTime(t)
  for (const [answers, expected, sent] of [
    [[serverError('55P03'), [{ code: 'written' }]], 'written', 'write evict write'],
    [Array(9).fill(serverError('55P03')), 'UNAVAILABLE', 'write evict '.repeat(6).trim()],
    [[failure('08006', 'UNAVAILABLE')], 'UNAVAILABLE', 'write'],
    [[failure('40P01', 'TRANSACTION_FAILED')], 'UNAVAILABLE', 'write'],
    [[failure('53300', 'OVERLOADED')], 'UNAVAILABLE', 'write'],
    [[failure('42501')], 'EVENT_STORE_ERROR', 'write'],
  ]) {
    const seen = []
    const connections = connectionsOf(text => {
      time.ms += 500
      seen.push(text.includes('pg_terminate_backend') ? 'evict' : 'write')
      return seen.at(-1) === 'write' ? answers.shift() : []
    })
    const statements = createDurableStatements(connections, { schemaName: 's', log: silentLog })
    const { code } = await statements.write({ select: '1' }, []).catch(error => error)
    t.same([code, seen.join(' ')], [expected, sent])
  }
})

t.test('a snapshot whose start is hidden is as old as its first sighting', async t => {
  const time = manualTime(t)
  const age = createSnapshotAge()
  for (const [oldest, ageMs] of [
    [['7', null], 0],
    [['7', null], 2000],
    [['7', 9000], 9000],
    [['8', null], 0],
    [null, null],
  ]) {
    t.ok(age.isDue())
    age.update(oldest)
    t.strictSame([age.ageMs(), age.isDue()], [ageMs, false])
    time.ms += 2000
  }
})

t.test("only a refusal of its functions makes a node do without the server's identity", async t => {
  const sqlAfter = answer => serverIdentitySql(connectionsOf(() => answer))
  t.match(await sqlAfter([]), /system_identifier/)
  t.equal(await sqlAfter(failure('42501', 'STORE_READ_ONLY')), 'null::text')
  for (const error of [failure('55000', 'UNAVAILABLE'), failure('28P01', 'STORE_READ_ONLY')])
    await t.rejects(sqlAfter(error), error)
})

t.test('an obstacle is described with whatever the server reveals', async t => {
  const describe = (...rows) => findObstacle({ query: async () => rows }, '')
  t.equal(await describe(), null)
  t.match(await describe({ pid: null }), /a synchronous standby$/)
  t.match(await describe({ pid: 0 }), /a prepared transaction/)
  t.match(await describe({ pid: 7, role: null, application: '' }), /pid 7$/)
  t.match(
    await describe({ pid: 7, role: 'ann', application: 'a\nb' }),
    'pid 7 (role "ann", application "a\\nb")',
  )
})

t.test('the tables are created only if they are missing, and an unusable schema is refused', async t => {
  const [log, conflict] = [{ mode: 'log', format: 3 }, failure('42P07')]
  for (const [what, server, expected] of [
    ['an empty database', { missing: [{ role: 'ann' }] }, /^schema,table$/],
    ['an empty schema', { schemas: [{}] }, /^table$/],
    ['a log', { store: log }, /^$/],
    ['another node creates the tables', { errors: [conflict], winner: log }, /^schema$/],
    ['another program creates the schema', { errors: [conflict] }, /^schema,schema,table$/],
    ['foreign tables', { errors: [conflict, conflict] }, /^STORE_FORMAT/],
    ['no privilege to create', { errors: [failure('42501')] }, /may not create the tables/],
    ['an outage', { errors: [failure('08006', 'UNAVAILABLE')] }, /^UNAVAILABLE/],
    ['a shared store', { store: { mode: null, format: 1 } }, /holds a shared store/],
    ['a newer format', { store: { ...log, format: 4 } }, /Use a newer glyn-node/],
    ['a read-only role', { isReadOnly: true }, /the database is read-only/],
    ['a forbidden function', { emit: failure('42501') }, /42501/],
    ['a missing privilege', { store: log, missing: [{ role: 'ann', what: 'insert' }] }, /ann lacks insert/],
  ]) {
    const created = []
    const connections = connectionsOf(text => {
      if (/^create (schema|table \S+store)/.test(text)) {
        created.push(text.split(' ')[1])
        server.store = server.winner
        return server.errors?.shift()
      }
      return Object.entries({
        server_encoding: [{ encoding: 'UTF8', known: server.store !== undefined }],
        'select format': [server.store],
        transaction_read_only: [{ isReadOnly: server.isReadOnly }],
        pg_logical_emit_message: server.emit,
        has_table_privilege: server.missing,
        pg_namespace: server.schemas,
      }).find(([part]) => text.includes(part))?.[1]
    })
    const outcome = await openLogSchema(connections, 's').then(
      () => created.join(),
      ({ code, message }) => `${code} ${message}`,
    )
    t.match(outcome, expected, what)
  }
})

t.test("only a data partition's commands get a readable copy, and its offsets count bytes", async t => {
  const chain = createChain()
  const [command, noop] = [chain.command('zoë'), chain.noop()]
  const [bytes, ...columns] = entryValues([
    { partition: 1, entries: [command, noop] },
    { partition: 0, entries: [command] },
  ])
  for (const [row, { hash, payload }] of [command, noop, command].entries()) {
    const offsets = columns.slice(4).map(text => text.slice(1, -1).split(',')[row] - 1)
    const [entry, ...copy] = [0, 1, 2, 3].map(n => bytes.subarray(offsets[n], offsets[n + 1]))
    t.same(entry, Buffer.concat([hash, payload]))
    t.match(copy.join(), row === 0 ? /^bank_account,zoë,\["command-1-1-1",.*]]]$/ : /^,,$/)
  }
})

t.test('a page is decoded into its entries, also with indexes beyond 32 bits', async t => {
  const chain = createChain()
  const entries = [chain.command('ann'), { ...chain.noop(), index: 2 ** 40 + 1 }]
  const hex = (number, bytes) => number.toString(16).padStart(2 * bytes, '0')
  const frames = entries.flatMap(({ index, term, kind, hash, payload }) => [
    Buffer.from(hex(index, 8) + hex(term, 8) + hex(kindNumber(kind), 2) + hex(payload.length, 4), 'hex'),
    hash,
    payload,
  ])
  const plain = entry => ({ ...entry, hash: entry.hash.join(), payload: entry.payload.join() })
  t.same(decodePage(Buffer.concat(frames).toString('base64')).map(plain), entries.map(plain))
})

t.test('a log refuses a connection string that allows a standby', async t => {
  const connectionString = 'postgres://bank@127.0.0.1/bank'
  t.has(postgresLog({ connectionString }), { kind: 'log' })
  t.throws(
    () => postgresLog({ connectionString: `${connectionString}?target_session_attrs=any` }),
    /needs the primary/,
  )
})
