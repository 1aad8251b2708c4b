// The release gate under `dev`, and a query whose thread judges the events itself.
import t from 'tap'
import { createPlace } from '../../readers/reactions/on-a-node.ts'
import { eventually } from '../../support/eventually.ts'

t.setTimeout(300_000)

const timeoutMs = 60_000
const account = (fields: string, events = '') => ({
  'aggregates/account.ts': `
    import { defineAggregate } from 'glyn-node'
    import { z } from 'glyn-node/zod'
    export default defineAggregate({ type: 'account', emptyState: 0, events: { Deposited: z.object({ ${fields} }), ${events} },
      handle: (_state, command) => ({ type: command.type, data: command.data }), apply: state => state })`,
})
/** It does not import the aggregate. */
const query = {
  'queries/seen.ts': `
    export default { name: 'seen', init: db => db.exec('create table if not exists seen (type text)'),
      handle(_id, events, { db }) { for (const { type } of events) db.prepare('insert into seen values (?)').run(type) },
      answer: { all: db => db.prepare('select type from seen').pluck().all() } }`,
}
const send = (node, id: string, type: string, data: object) =>
  node.execute('account', id, { type, data }, { timeoutMs })

t.test(
  'a saved file that misreads the events is refused, and a corrected one reaches the queries',
  async t => {
    const place = createPlace(t)
    place.write({ ...account('amount: z.int()'), ...query })
    const node = await place.start({ partitions: 1, reload: true })
    await send(node, 'ann', 'Deposited', { amount: 1 })
    const logged = (pattern: RegExp) =>
      eventually(() => place.lines.some(({ message }) => pattern.test(message)), `${pattern} is logged`)

    place.write(account('cents: z.int()'))
    await logged(/the file of account is refused.*account\/ann\/1.*the field cents is missing/)
    await t.rejects(send(node, 'bob', 'Deposited', { cents: 1 }), { code: 'AGGREGATE_QUARANTINED' })
    t.notOk(place.lines.some(({ message }) => message.includes('account: the new code is live')))

    place.write(account('amount: z.int()', 'Closed: z.object({})'))
    await logged(/account: the new code is live/)
    await send(node, 'ann', 'Closed', {})
    const seen = () => node.query('seen', 'all').catch(() => [])
    await eventually(async () => (await seen()).length === 2, 'the query knows the new event')
    t.same(await seen(), ['Deposited', 'Closed'])
  },
)

t.test('a query that reads the log file fails at an accepted misfit', async t => {
  const place = createPlace(t)
  place.write(account('amount: z.int()'))
  const before = await place.start({ partitions: 1 })
  await send(before, 'ann', 'Deposited', { amount: 1 })
  await before.close()
  place.write({ ...account('cents: z.int()'), ...query })
  const node = await place.start({ acceptMisfits: ['account/Deposited/v1/cents'] })
  const errorOf = async () => (await node.queries.list())[0].lastError
  await eventually(async () => (await errorOf()) !== null, 'the query fails')
  t.match(await errorOf(), { message: /account\/ann\/1 cannot be read: .*the field cents is missing/ })
})

t.test('a change in the helper of an upcaster is checked against the events', async t => {
  const place = createPlace(t)
  place.write(account('amount: z.int()'))
  const before = await place.start({ partitions: 1 })
  await send(before, 'ann', 'Deposited', { amount: 1 })
  await before.close()
  const helper = (field: string) => ({
    'lib/convert.ts': `export const convert = data => ({ cents: data.${field} })`,
  })
  const upcasting = account('cents: z.int()')
    ['aggregates/account.ts'].replace(
      'export default',
      "import { convert } from '../lib/convert.ts'\nexport default",
    )
    .replace('handle:', 'upcast: { Deposited: [data => convert(data)] }, handle:')
  place.write({ 'aggregates/account.ts': upcasting, ...helper('amount') })
  const node = await place.start({ reload: true })
  await send(node, 'bob', 'Deposited', { cents: 1 })

  place.write(helper('euros'))
  const refusal = /the file of account is refused.*account\/ann\/1.*the field cents is missing/
  await eventually(() => place.lines.some(({ message }) => refusal.test(message)), 'the file is refused')
  await t.rejects(send(node, 'bob', 'Deposited', { cents: 1 }), { code: 'AGGREGATE_QUARANTINED' })
})
