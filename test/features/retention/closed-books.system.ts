// An aggregate with closed books, read over HTTP and on the command line.

import { join } from 'node:path'
import t from 'tap'
import type { AnyAggregate } from '../../../src/core/aggregate/aggregate.ts'
import { createNode } from '../../../src/node/create-node.ts'
import { directoryOf } from '../../support/directory-of.ts'
import { eventually } from '../../support/eventually.ts'
import { startQueryNode } from '../../support/query-node.ts'
import { accountOf, isClosed } from './closed-books.ts'

t.jobs = 2

t.test('the library, HTTP and the command line return each remaining event once', async t => {
  const { node, cli, url } = await startQueryNode(t, {}, { aggregates: [accountOf('0s')], partitions: 1 })
  const run = (type: string, amount = 0) => node.execute('account', 'a', { type, data: { amount } })
  await run('Many', 10)
  await run('CloseYear')
  for (const amount of [600, 600]) await run('Many', amount)
  await eventually(() => isClosed(node), 'the earlier events are removed')

  const left = Array.from({ length: 1202 }, (_, place) => 11 + place).join()
  const inLines = (text: string): string =>
    text
      .trim()
      .split('\n')
      .map(line => (JSON.parse(line) as { sequence: number }).sequence)
      .join()
  const loaded = await node.loadEvents('account', 'a', { limit: 5000 })
  t.ok(loaded.map(({ sequence }) => sequence).join() === left, 'loadEvents')
  const response = await fetch(`${url}/v1/aggregates/account/a/events?limit=5000`)
  t.ok(inLines(await response.text()) === left, 'HTTP')
  t.ok(inLines((await cli(['events', 'account', 'a', '--json'])).out) === left, 'the command line')
  const bytes = loaded.reduce(
    (sum, { data, metadata }) => sum + JSON.stringify([data, metadata]).length - 3,
    0,
  )
  t.match(await node.aggregateStats('account', 'a'), { sequence: 1212, events: 1202, bytes })
  await t.rejects(node.story('account/a/2'), { code: 'ENTITY_NOT_FOUND' }, 'none stands in for another one')
})

t.test('its values are claimed when its type gains unique values', async t => {
  const dataDirectory = join(directoryOf(t), 'data')
  const claiming: AnyAggregate = { ...accountOf('0s'), claims: ({ balance }) => [`balance:${balance}`] }
  const before = await createNode({
    topic: 'test',
    dataDirectory,
    aggregates: [accountOf('0s')],
    partitions: 1,
  })
  await before.execute('account', 'a', { type: 'Deposit', data: { amount: 7 } })
  await before.execute('account', 'a', { type: 'CloseYear', data: {} })
  await eventually(() => isClosed(before), 'the earlier events are removed')
  await before.close()

  const options = { dataDirectory, aggregates: [claiming], partitions: 1 }
  const { node, cli } = await startQueryNode(t, {}, options)
  t.match(await node.execute('account', 'b', { type: 'Deposit', data: { amount: 7 } }), { code: 'claimed' })
  t.match(JSON.parse((await cli(['claims', 'account', '--json'])).out), { aggregates: 1 })
})
