// The conformance suite of LogStore on PostgreSQL, directly and behind PgBouncer, and the view `history`.
import t from 'tap'
import { decodeRecord } from '../../src/store/record-codec.ts'
import { removedEntry } from '../../src/store/removed-entry.ts'
import { checkLogStore, first, settings, takeOver } from '../log-engine/log-store-conformance.ts'
import { startPgBouncer } from '../support/pgbouncer.ts'
import { newSchema, openLogStore } from '../support/postgres-log.ts'
import { startPostgres } from '../support/postgres-server.ts'

t.setTimeout(600_000)
const server = await startPostgres()
const pooler = await startPgBouncer(server)
t.teardown(async () => {
  await pooler.stop()
  await server.stop()
})

for (const [route, { connectionString }] of Object.entries({ directly: server, 'behind PgBouncer': pooler }))
  t.test(route, t =>
    checkLogStore(t, t => {
      const schema = newSchema()
      return () => openLogStore(t, { connectionString, schema })
    }),
  )

t.test('commits and notes leave no old versions of the row that commits read', async t => {
  const store = openLogStore(t, { connectionString: server.connectionString, schema: 'flat' })
  await store.form(settings, first)
  const leader = await takeOver(store, 1)
  const version = (): string => server.sql('select xmin, ctid from flat.partitions where partition = 1')
  const before = version()
  t.same([...(await store.commit('a', [leader.next()]))], [1])
  t.ok(await store.saveNote({ partition: 1, term: 2, leader: 'a' }, 'note'))
  t.equal(version(), before)
})

t.test('the view history has a row for each event, until the event is removed', async t => {
  const store = openLogStore(t, { connectionString: server.connectionString, schema: 'order' })
  await store.form(settings, first)
  const data = JSON.stringify({ text: '\u0000 \' " \\ é 😀' })
  const metadata = JSON.stringify({ user: 'a\u0000' })
  const append = (await takeOver(store, 1)).next(chain => [
    chain.command('gone', { data: '"a secret"' }),
    chain.noop(),
    chain.command('é/1', { events: 2, data, metadata, version: 3, commandId: 'c"1' }),
  ])
  await store.commit('a', [append, (await takeOver(store, 0)).next()])
  const history = (): unknown[] =>
    JSON.parse(
      server.sql(
        `set timezone = 'UTC'; select json_agg(h order by idx, event_offset) from "order".history h`,
      ),
    )
  const secrets = (): string =>
    server.sql(
      `select count(*) from "order".log l where position('a secret' in payload) > 0 or l::text like '%secret%'`,
    )
  t.same([history().length, secrets()], [3, '1'], 'the controller has no rows')

  const [gone] = append.entries
  await store.removeEntries(1, [removedEntry(gone, decodeRecord(gone.payload))])
  t.equal(secrets(), '0')
  t.strictSame(
    history(),
    [0, 1].map(offset => ({
      aggregate_type: 'bank_account',
      aggregate_id: 'é/1',
      sequence: 1 + offset,
      type: 'CustomerDepositedCash',
      version: 3,
      data,
      metadata,
      command_id: 'c"1',
      time: '2023-11-14T22:13:20.004+00:00',
      partition: 1,
      idx: 4,
      event_offset: offset,
    })),
  )
  const byAggregate = `select * from "order".history where aggregate_type = 'bank_account' and aggregate_id = 'é/1'`
  t.match(server.sql(`set enable_seqscan = off; explain ${byAggregate}`), /log_by_aggregate/)
})
