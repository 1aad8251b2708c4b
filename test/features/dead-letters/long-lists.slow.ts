// With --json, a list of parked entries is complete, or the command fails.
import t from 'tap'
import { defineHandler, defineProcess, defineQuery } from '../../../src/index.ts'
import { counter } from '../../support/counter.ts'
import { createServedWorld } from '../../support/served-world.ts'
import { add } from '../../support/steering.ts'

function fail(): never {
  throw new Error('a bug')
}
const parking = { onError: 'park', attempts: 1, startFrom: 'beginning' } as const
const queries = [defineQuery({ name: 'sums', onError: 'park', attempts: 1, handle: fail })]
const ids = Array.from({ length: 150 }, (_, index) => `c${index}`).sort()
const idsOf = (entries): string[] => entries.map(({ aggregate }) => aggregate.id).sort()

t.test('every kind of reader lists more entries than a table of a query shows', async t => {
  const { start, advance, cli } = await createServedWorld(t)
  const node = await start('data', {
    partitions: 2,
    aggregates: [counter],
    queries,
    handlers: [defineHandler({ name: 'mail', ...parking, handle: fail })],
    processes: [
      defineProcess({
        name: 'ship',
        ...parking,
        emptyState: {},
        correlate: ({ aggregate }) => aggregate.id,
        react: fail,
      }),
    ],
  })
  await Promise.all(ids.map(id => node.execute('counter', id, add(1))))
  await advance(600_000)
  const list = async (line: string) => JSON.parse((await cli(`${line} --json`)).out)[0]
  t.same(idsOf((await list('queries parked')).entries), ids)
  t.same(idsOf((await list('handlers parked')).events), ids)
  t.same((await list('processes refused')).commands.map(({ instance }) => instance).sort(), ids)
  t.match(await list('queries parked --limit 3'), { entries: { length: 3 }, counts: { failed: 150 } })
  t.match(await cli('queries parked'), {
    code: 0,
    out: '150 failed, 0 held; 50 more, raise --limit to see them',
  })

  const waited = await cli('processes wait ship c0 --timeout 1s')
  t.match(waited, { code: 4, err: /is parked: glyn-node processes refused ship/ })
  t.notMatch(waited.err, /again/i)
})

t.test('a list that lacks the entries of a node fails', async t => {
  const { start, stop, advance, cli } = await createServedWorld(t)
  const options = { partitions: 1, aggregates: [counter], queries }
  const node = await start('data', options)
  for (const name of ['b', 'c']) await start(name, options)
  await node.execute('counter', 'c0', add(1))
  await advance(30_000)
  t.match(await cli('queries parked --json'), { code: 0 })
  await stop('c')
  const { code, out, err } = await cli('queries parked --json')
  t.match({ code, err }, { code: 1, err: 'c did not answer' })
  t.match(JSON.parse(out), [{ entries: { length: 1 }, silent: ['c'] }])
})
