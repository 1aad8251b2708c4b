// A transaction covers several partitions, so a crash of the thread must be traced to the entry that caused it.
import t from 'tap'
import { countingQuery, until, withHost } from './with-host.ts'

t.test('only the entry that crashes the thread is parked', { timeout: 120_000 }, async t => {
  const counting = countingQuery('seen', `if (event.type === 'Poisoned') process.exit(7)`)
  const text = counting.replace(`name: 'seen',`, `name: 'seen', onError: 'park', attempts: 1,`)
  const { host, source, status } = await withHost(t, { files: { 'seen.mjs': text } })
  await until(() => status('seen').state === 'running')
  source.append(1, { id: 'a', events: [['Paid', {}]] })
  source.append(2, { id: 'b', events: [['Poisoned', {}]] })
  source.append(3, { id: 'c', events: [['Paid', {}]] })
  await until(() => status('seen').lag === 0, { see: host.status })
  const options = { timeoutMs: 60_000 }
  t.same(await host.ask('seen', 'count', {}, options), { ids: 2, times: 2 })
  t.same(await host.ask('seen', 'parked', {}, { ...options, kind: 'parked-aggregates' }), [
    { type: 'bank_account', id: 'b' },
  ])
})
