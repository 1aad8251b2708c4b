// An SQL statement that never ends is stopped at its deadline. This takes seconds of real CPU time.
import t from 'tap'
import { startQueryNode } from '../../support/query-node.ts'

const sums = `
import { defineQuery } from 'glyn-node'
export default defineQuery({
  name: 'sums',
  init: db => db.exec('create table if not exists sums (amount integer)'),
  handle(id, events, { db }) {
    for (const { data } of events) db.prepare('insert into sums values (?)').run(data.amount)
  },
  answer: { total: db => db.prepare('select sum(amount) as total from sums').get() },
})
`

t.test('an endless statement is stopped, and blocks neither commands nor the query', async t => {
  const { node, cli } = await startQueryNode(t, { 'sums.ts': sums })
  async function pay(): Promise<string> {
    const outcome = await node.execute('till', 'a', { type: 'Pay', data: { amount: 1 } })
    if (outcome.type !== 'accepted') throw new Error(outcome.message)
    return outcome.token
  }
  const totalAfterPayment = async () =>
    node.query('sums', 'total', {}, { after: await pay(), timeoutMs: 60_000 })
  await totalAfterPayment()
  const endless = 'with recursive n(i) as (select 1 union all select i + 1 from n) select count(*) from n'
  // This statement runs until the commands below are done, however long they take.
  const stop = new AbortController()
  t.teardown(() => stop.abort())
  const running = node.queries
    .sql('sums', endless, {}, { signal: stop.signal, timeoutMs: 120_000 })
    .catch(error => error)
  const { code, err } = await cli(['sql', 'sums', endless, '--timeout', '3s'])
  t.equal(code, 4)
  t.match(err, /the statement did not finish within 3000 ms, and was cancelled: with recursive/)
  for (let total = 2; total <= 7; total += 1) t.same(await totalAfterPayment(), { total })
  const reason = new Error('the commands are done')
  stop.abort(reason)
  t.equal(await running, reason, 'the statement ran until it was aborted')
  const five = await Promise.allSettled(
    Array.from({ length: 5 }, () => node.queries.sql('sums', endless, {}, { timeoutMs: 1000 })),
  )
  const codes = five.map(one => (one.status === 'rejected' ? (one.reason as { code: string }).code : 'none'))
  t.strictSame(codes.sort(), ['OVERLOADED', 'TIMEOUT', 'TIMEOUT', 'TIMEOUT', 'TIMEOUT'])
})
