// What has ended leaves the compressed events of a node that is stopped between the two steps, and readers go on from places that are gone.
import { join } from 'node:path'
import { inflateSync } from 'node:zlib'
import Database from 'better-sqlite3'
import t from 'tap'
import { createNode } from '../../../src/node/create-node.ts'
import { accountKeptFor, orderKeptFor } from '../../node/shop.ts'
import { directoryOf } from '../../support/directory-of.ts'
import { eventually } from '../../support/eventually.ts'
import { gather } from '../../support/gather.ts'

t.setTimeout(120_000)

const orders = 300

t.test('a consumer holds it up, a restart does not, and the room is given back', async t => {
  const dataDirectory = join(directoryOf(t), 'data')
  const aggregates = [orderKeptFor('0s'), accountKeptFor('0s', 3)]
  const start = () =>
    createNode({ topic: 'test', dataDirectory, aggregates, partitions: 1, compressAfter: 50 })
  let node = await start()
  t.teardown(() => node.close())
  const run = (type: string, id: string, command: string, commandId: string) =>
    node.execute(type, id, { type: command, data: { text: command.repeat(30) } }, { commandId })
  const each = (action: (number: number) => Promise<unknown>) =>
    Promise.all(Array.from({ length: orders }, (_, number) => action(number)))
  const compressed = (): string => {
    const database = new Database(join(dataDirectory, 'glyn.db'), { readonly: true })
    const texts = database.prepare('select text from blocks').pluck().all() as Buffer[]
    database.close()
    return texts.map(text => inflateSync(text).toString()).join('')
  }
  const typesOf = async (id: string): Promise<string> =>
    (await node.loadEvents('order', id)).map(({ type }) => type).join()

  await node.consumers.create('shipping', { filter: { aggregateTypes: ['order'] }, from: 'start' })
  await each(number => run('order', `o${number}`, 'Placed', 'placed'))
  await each(number => run('account', 'a', 'Deposit', `old-${number}`))
  await each(number => run('order', `o${number}`, 'Delivered', 'delivered'))
  await run('account', 'a', 'CloseYear', 'close')
  await each(number => run('account', 'a', 'Deposit', `new-${number}`))
  await eventually(() => compressed().includes('PlacedPlaced'), 'some are compressed')
  t.equal(await typesOf('o0'), 'Placed,Delivered', 'nothing is removed before the consumer has read it')

  const backup = node.backup()[Symbol.asyncIterator]()
  await backup.next()
  const seen = new Set<string>()
  async function consumeUntil(claim: () => Promise<boolean>, what: string): Promise<void> {
    const stop = new AbortController()
    const consuming = node.consume('shipping', ({ id }) => void seen.add(id), { signal: stop.signal })
    await eventually(claim, what)
    stop.abort()
    await consuming
  }
  await consumeUntil(async () => (await typesOf('o0')) === 'Placed,Delivered,glyn.Removed', 'it has ended')
  await node.close()
  node = await start()
  const read = (from: string) => gather(node.subscribe({ from, until: 'now' }))
  // The word of each order, and of the account what closed its books and what came after.
  const left = orders + 2 + orders
  await consumeUntil(async () => (await read('start')).length === left, 'they are removed')
  t.equal(seen.size, 3 * orders, 'the consumer got all of them, and the word')
  await eventually(() => !compressed().includes('PlacedPlaced'), 'they have left the compressed events')

  for (const index of [100, orders + 100]) t.equal((await read(`1:${index}`)).length, left)
  await t.rejects(run('account', 'a', 'Deposit', 'old-5'), { code: 'OUTCOME_REMOVED' })
  await t.rejects(run('order', 'o5', 'Placed', 'placed'), { code: 'OUTCOME_REMOVED' })
  t.match(await node.loadAggregate('account', 'a'), { state: { balance: 2 * orders } })
})
