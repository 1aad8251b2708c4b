// After its books are closed, an aggregate no longer begins at sequence 1. Every way of reading it must handle that.

import { join } from 'node:path'
import t from 'tap'
import type { NodeApi } from '../../src/api/node-api.ts'
import type { AnyAggregate } from '../../src/core/aggregate.ts'
import { createNode } from '../../src/runtime/create-node.ts'
import { directoryOf } from '../support/directory-of.ts'
import { eventually } from '../support/eventually.ts'
import { startQueryNode } from '../support/query-node.ts'
import { onVirtualTime } from '../support/virtual-cluster.ts'
import { accountKeptFor, orderKeptFor } from './shop.ts'

/** `Many`: so many deposits of 1. */
function accountOf(keepFor: string): AnyAggregate {
  const account: AnyAggregate = accountKeptFor(keepFor)
  return {
    ...account,
    handle: (state, command, context) =>
      command.type === 'Many'
        ? Array.from({ length: (command.data as { amount: number }).amount }, () => ({
            type: 'Deposited',
            data: { amount: 1 },
          }))
        : account.handle(state, command, context),
  }
}

const isClosed = async (node: NodeApi): Promise<boolean> =>
  (await node.loadEvents('account', 'a'))[0]?.sequence !== 1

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

t.test('an earlier state can be read only from the remaining events', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', { aggregates: [accountOf('0s')], partitions: 1 })
    const run = (type: string, amount = 0) => node.execute('account', 'a', { type, data: { amount } })
    const at = (place: number | string) => node.loadAggregate('account', 'a', { at: place })
    const backup = node.backup()[Symbol.asyncIterator]()
    await backup.next()
    await run('Many', 2)
    await run('CloseYear')
    await run('Many', 2)
    t.match(await at(3), { sequence: 3, state: { balance: 2 } }, 'the account was never empty')
    await backup.return?.()
    await world.until(() => isClosed(node), 'the earlier events are removed')
    for (const place of [1, 2, 3, '2020-01-01T00:00Z'])
      await t.rejects(at(place), {
        code: 'INVALID_ARGUMENT',
        message: /events are removed; allowed: from 4 on/,
      })
    t.match(await at(4), { sequence: 4, state: { balance: 2 } })
    t.match(await at(5), { sequence: 5, state: { balance: 3 } })
  }),
)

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

t.test('a deleted aggregate claims nothing, whatever `claims` returns for an empty state', t =>
  onVirtualTime(t, async world => {
    const claiming: AnyAggregate = { ...accountOf('1d'), claims: ({ balance }) => [`balance:${balance}`] }
    const options = { aggregates: [claiming, orderKeptFor('1d')], partitions: 1 }
    const deposit = (node: NodeApi, id: string) =>
      node.execute('account', id, { type: 'Deposit', data: { amount: 7 } })
    const before = await world.start('a', options)
    await deposit(before, 'a')
    // A node that starts looks at some places of the log: from the middle on, this account comes first.
    await Promise.all(
      Array.from({ length: 30 }, () => before.execute('order', 'o', { type: 'Placed', data: {} })),
    )
    t.match(await before.deleteAggregate('account', 'a'), { isDeleted: true })
    await world.stop('a')
    const node = await world.start('a', options)
    t.match(await deposit(node, 'b'), { type: 'accepted' })

    await node.execute('account', 'empty', { type: 'Deposit', data: { amount: 0 } })
    await node.deleteAggregate('account', 'b')
    t.match(
      await node.loadEvents('account', 'b'),
      [{ type: 'glyn.Removed' }],
      'nor does its deletion take anything',
    )
  }),
)
