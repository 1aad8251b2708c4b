// A crash of the thread takes back the open transaction of a busy query.
import t from 'tap'
import { countingQuery, until, withHost } from './with-host.ts'

t.test('answers never go back after a crash, and each event counts once', { timeout: 120_000 }, async t => {
  const { host, source, status } = await withHost(t, {
    files: { 'seen.mjs': countingQuery('seen') },
    // The first question after the restart would otherwise wait for the query anyway.
    limits: { busyEventsPerSecond: 0, firstLookMs: 0, batchEventsMax: 2, repeatMsMax: 60_000 },
  })
  await until(() => status('seen').state === 'running')
  const options = { timeoutMs: 60_000 }
  let sent = 0
  const deadline = performance.now() + 30_000
  while (sent - (status('seen').positions[1] ?? 0) < 20) {
    if (performance.now() > deadline) throw new Error('the query commits each batch')
    sent = source.append(1, { id: 'a', events: [['Paid', {}]] })
    await host.ask('seen', 'echo', {}, { ...options, after: new Map([[1, sent]]) })
  }
  await t.rejects(host.ask('seen', 'exit', {}, options), { code: 'QUERY_FAILED' })
  t.same(await host.ask('seen', 'count', {}, options), { ids: sent, times: sent })
})
