// A node that compresses its old events answers as before, also after it was started without that.

import { join } from 'node:path'
import Database from 'better-sqlite3'
import t from 'tap'
import { defineAggregate } from '../../src/core/aggregate/aggregate.ts'
import { createNode } from '../../src/node/create-node.ts'
import { examine } from '../../src/offline/doctor/doctor.ts'
import { eventually } from '../support/eventually.ts'

const account = defineAggregate({
  type: 'account',
  emptyState: { total: 0 },
  handle: (_state, command: { type: 'Deposit'; data: { amount: number; text: string } }) => ({
    type: 'Deposited',
    data: command.data,
  }),
  apply: (state, event) => ({ total: state.total + event.data.amount }),
})
const accounts = 7
const events = 700

t.test('events that were compressed count as before', async t => {
  const dataDirectory = t.testdir()
  const start = (compressAfter?: number) =>
    createNode({
      topic: 'compressed',
      dataDirectory,
      aggregates: [account],
      partitions: 1,
      ...(compressAfter === undefined ? {} : { compressAfter }),
    })
  const blocks = (): number => {
    const database = new Database(join(dataDirectory, 'glyn.db'), { readonly: true })
    const count = Number(database.prepare('select count(*) from blocks').pluck().get())
    database.close()
    return count
  }
  const first = await start(100)
  const deposit = (node: typeof first, number: number) => {
    const data = { amount: number, text: `deposit ${number} `.repeat(10) }
    const options = { commandId: `c-${number}` }
    return node.execute('account', `a-${number % accounts}`, { type: 'Deposit', data }, options)
  }
  await Promise.all(Array.from({ length: events }, (_, number) => deposit(first, number)))
  await eventually(() => blocks() >= 3, 'three blocks are written')
  t.ok(blocks() >= 3, `${blocks()} blocks`)
  await first.close()

  const deep = { configDirectory: null, dataDirectory, deep: true }
  const checks = await examine(deep, undefined)
  t.match(
    checks.find(({ name }) => name === 'compressed events'),
    { state: 'ok', text: /the indexes of \d+ blocks are complete/ },
  )

  const node = await start()
  t.teardown(() => node.close())
  const again = await deposit(node, 3)
  t.match(again, { type: 'accepted', sequence: 1 }, 'a command that was sent before has its first outcome')
  let total = 0
  for (let number = 0; number < accounts; number += 1) {
    const { state } = await node.loadAggregate('account', `a-${number}`)
    total += (state as { readonly total: number }).total
  }
  t.equal(total, (events * (events - 1)) / 2)
  const { problems } = await node.status()
  t.notMatch(JSON.stringify(problems), /compressed|damaged/)
  await t.rejects(createNode({ topic: 'x', dataDirectory: null, compressAfter: -1 }), {
    code: 'INVALID_ARGUMENT',
    message: /compressAfter is -1; allowed: a whole number/,
  })
})
