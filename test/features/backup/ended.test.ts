import t from 'tap'
import type { NodeApi } from '../../../src/api/node-api.ts'
import { fillStore } from '../../../src/features/backup/restore-backup.ts'
import { accountKeptFor, orderKeptFor } from '../../node/shop.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const shop = (keepFor: string) => ({
  aggregates: [orderKeptFor(keepFor), accountKeptFor(keepFor)],
  partitions: 1,
})
const run = (node: NodeApi, type: string, command: string) =>
  node.execute(type, 'x', { type: command, data: {} })
const contents = async (node: NodeApi): Promise<string> => {
  const all = await Promise.all(['order', 'account'].map(type => node.loadEvents(type, 'x')))
  return all.map(events => events.map(({ type }) => type).join(' ')).join(', ')
}
const left = 'glyn.Removed, glyn.Removed Carried Deposited'

t.test('a restored backup remembers ended aggregates, carried state and the ids of removed commands', t =>
  onVirtualTime(t, async world => {
    const deposit = (node: NodeApi) =>
      node.execute('account', 'x', { type: 'Deposit', data: {} }, { commandId: 'early' })
    const old = await world.start('old', shop('0s'))
    await run(old, 'order', 'Placed+Delivered')
    await deposit(old)
    for (const command of ['CloseYear', 'Deposit']) await run(old, 'account', command)
    await world.until(async () => (await contents(old)) === left, 'the events are removed')
    await fillStore(old.backup(), 'backup', {
      store: world.diskOf('new').store,
      peerId: 'new',
      clusterId: '01900000-0000-7000-8000-000000000000',
      timeMs: world.clock.wallTime(),
      signal: new AbortController().signal,
    })
    world.kill('old')

    const node = await world.start('new', shop('90d'))
    t.equal(await contents(node), left)
    await t.rejects(run(node, 'order', 'Placed'), { code: 'AGGREGATE_ENDED' })
    await t.rejects(deposit(node), { code: 'OUTCOME_REMOVED' })
    t.match(await node.loadAggregate('account', 'x'), { state: { balance: 2 } })
  }),
)

t.test('a restore to an earlier time brings back removed events', t =>
  onVirtualTime(t, async world => {
    const archive = 's3://archive'
    const before = await world.start('old', shop('90d'))
    await run(before, 'order', 'Placed+Delivered')
    for (const command of ['Deposit', 'CloseYear', 'Deposit']) await run(before, 'account', command)
    await world.stop('old')
    const keeping = await world.start('old', { ...shop('90d'), archive })
    const pointMs = async (): Promise<number> =>
      Date.parse((await keeping.status()).archive?.restorePoint ?? '')
    await world.until(async () => (await pointMs()) > 0, 'there is a restore point')
    const atMs = await pointMs()
    await world.stop('old')
    const ending = await world.start('old', { ...shop('0s'), archive })
    await world.until(async () => (await contents(ending)) === left, 'the events are removed')
    await world.stop('old')

    await world.restore('new', { archive, atMs })
    const node = await world.start('new', shop('90d'))
    t.equal(await contents(node), 'Placed Delivered, Deposited glyn.Removed Carried Deposited')
  }),
)
