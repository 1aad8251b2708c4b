// `forget` reports the reasons of failures that were stored unencrypted, without reading all failures each time.
import t from 'tap'
import { defineAggregate, defineHandler } from '../../../src/index.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const obeys = { emptyState: null, handle: (_, { type }) => ({ type, data: {} }), apply: () => null }
const personal = { subject: (_, id) => id, personal: {} }
const mail = defineHandler({
  name: 'mail',
  startFrom: 'beginning',
  filter: { eventTypes: ['Broken'] },
  onError: 'park',
  attempts: 1,
  handle() {
    throw new Error('no such mailbox')
  },
})
const optionsWith = (guest: object) => ({
  partitions: 1,
  handlers: [mail],
  aggregates: [
    defineAggregate({ ...obeys, type: 'guest', ...guest }),
    defineAggregate({ ...obeys, type: 'customer', ...personal }),
  ],
})

t.test('only a subject whose type has unencrypted reasons has the old failures read again', t =>
  onVirtualTime(t, async world => {
    const first = await world.start('a', optionsWith({}))
    for (let number = 0; number < 250; number += 1)
      await first.execute('guest', `g${number}`, { type: 'Broken', data: {} })
    await world.advance(5000)
    await world.stop('a')

    let rows = 0
    const disk = world.diskOf('a')
    function readAggregate(key, range) {
      const found = disk.store.readAggregate(key, range)
      if (key.type === 'glyn.parked') rows += found.length
      return found
    }
    world.setDisk('a', { ...disk, store: { ...disk.store, readAggregate } })
    const node = await world.start('a', optionsWith(personal))
    async function isReported(type: string, id: string): Promise<boolean> {
      await node.execute(type, id, { type: 'Noted', data: {} })
      const { notReached } = await node.forget(id, { force: true, timeoutMs: 60_000 })
      return notReached.some(({ text }) => /^handler mail: .* unencrypted/.test(text))
    }

    t.equal(await isReported('customer', 'ann'), false)
    rows = 0
    t.equal(await isReported('customer', 'bob'), false)
    t.equal(rows, 0)
    t.equal(await isReported('guest', 'g249'), true)
    t.equal(await isReported('guest', 'g0'), true)
    t.equal(await isReported('guest', 'never-failed'), false)
  }),
)
