// A failing batch is narrowed down to one command, which `status` names with the reason but without row values.
import t from 'tap'
import { describeFailure } from '../../../src/client/projection/describe-failure.ts'
import type { EventEnvelope } from '../../../src/core/events/event.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { catchUp, createMemoryDatabase, pay, startInstance, type Tables, till } from './memory-database.ts'

const refused = 6666
const sqlError = (code: string, message: string): Error => Object.assign(new Error(message), { code })

function handle(events: readonly EventEnvelope[], tables: Tables): void {
  if (events.some(({ data }) => (data as { cents: number }).cents === refused))
    throw sqlError('22003', `value "${refused}" is out of range for type smallint`)
  tables.batches.push(events)
}

t.test('status names the one command that fails, and corrected code continues with full batches', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', { aggregates: [till], partitions: 2 })
    for (let n = 0; n < 60; n += 1)
      await node.execute('till', `t-${n}`, n === 37 ? pay(1, refused) : pay(1), { commandId: `c-${n}` })
    const database = createMemoryDatabase()
    let isCorrected = false
    const instance = startInstance(node, database, {
      handle: (events, tables) => (isCorrected ? tables.batches.push(events) : handle(events, tables)),
      onError: undefined,
    })
    await world.advance(3000)
    const reason =
      'value "…" is out of range for type smallint [SQLSTATE 22003] (Paid event till/t-37/1 and 1 more, command c-37)'
    for (let n = 0; n < 8; n += 1) {
      await node.execute('till', `later-${n}`, pay(1))
      await world.advance(700)
      t.match((await node.status()).problems, [reason], 'also while the other partition makes progress')
    }
    const logged = world.logs.filter(line => line.includes('projection revenue failed'))
    t.match(logged, { length: 2, 1: 'till/t-37/1' })
    t.notMatch(logged.join(), `"${refused}`)

    isCorrected = true
    const before = database.tables.batches.length
    await world.advance(8000)
    t.equal(database.cents(), 68 + refused)
    t.ok(database.tables.batches.slice(before).some(events => events.length > 5))
    t.same((await node.status()).problems, [])
    await instance.stop()
  }),
)

t.test('a large last command is isolated too, and so is a failure at the commit', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', { aggregates: [till], partitions: 1 })
    await node.execute('till', 'ann', pay(1))
    await node.execute('till', 'bob', pay(1, 1, 1, 1, refused))
    const database = createMemoryDatabase()
    const transaction: typeof database.store.transaction = (work, limit) =>
      database.store.transaction(async tables => {
        await work(tables)
        handle(tables.batches.flat(), { checkpoints: {}, batches: [] })
      }, limit)
    await t.rejects(catchUp(node, database, { store: { ...database.store, transaction } }), { code: '22003' })
    t.equal(database.cents(), 1)
    t.match((await node.status()).problems, ['till/bob/1 and 4 more'])
  }),
)

t.test('a description has the reason, and no values', async t => {
  const long = 'a long private note. '.repeat(100)
  const data = { email: 'ann@example.com', notes: [long], pin: 4711, table: 'people' }
  const events = [1, 2].map(
    index => ({ position: { partition: 1, index }, commandId: `c${index}`, data, metadata: {} }) as never,
  )
  const drizzle = (cause?: Error): Error =>
    Object.assign(new Error('Failed query: insert\nparams: computed', { cause }), { query: '', params: [] })
  const violation = 'new row for relation "people" violates check constraint "adult"'
  for (const [error, expected] of [
    [drizzle(sqlError('23514', violation)), `${violation} [SQLSTATE 23514]`],
    [new Error('computed', { cause: drizzle(new Error('Connection terminated')) }), 'Connection terminated'],
    [drizzle(), 'a statement failed'],
    [sqlError('22P02', 'invalid input: "a "computed"\nvalue"'), 'invalid input: "…" [SQLSTATE 22P02]'],
    [sqlError('22P02', 'ungültige Eingabe: »computed«'), 'ungültige Eingabe: "…" [SQLSTATE 22P02]'],
    [sqlError('42601', 'syntax error at or near "Brien"'), 'syntax error at or near "…" [SQLSTATE 42601]'],
    [sqlError('22021', 'for encoding "UTF8": 0x00'), 'for encoding "UTF8": 0x00 [SQLSTATE 22021]'],
    [sqlError('P0001', 'the PIN 4711 is blocked'), 'the PIN … is blocked [SQLSTATE P0001]'],
    [new Error("Duplicate entry 'ann@example.com' for key"), "Duplicate entry '…' for key"],
    [new Error(`too long: ${long.slice(0, 64)}...`), 'too long: …'],
    [new Error(`too long: ${long}`), 'too long: …'],
    [new Error(`${'-'.repeat(990)}ann@example.com`), '-'.repeat(990)],
    [sqlError('EPIPE', 'write EPIPE'), 'write EPIPE'],
  ] as const)
    t.equal(describeFailure(error, events), expected)
})
