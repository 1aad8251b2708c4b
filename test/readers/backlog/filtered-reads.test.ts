// The store filters for reactions, which still receive every event that they want.
import t from 'tap'
import { defineAggregate, defineHandler, defineProcess } from '../../../src/index.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { aggregates, countReads, happen } from './aged-shop.ts'

/** One reaction for each cursor, and a process manager. Each records its name and the events that it receives. */
function readersOf(filter, seen: Set<string>) {
  const named = (name: string) => ({ name, filter, startFrom: 'beginning' })
  const handle = (name: string) => event => void seen.add(`${name} ${event.type}`)
  return {
    handlers: [
      defineHandler({ ...named('ordered'), handle: handle('ordered') }),
      defineHandler({ ...named('concurrent'), concurrency: 2, handle: handle('concurrent') }),
    ],
    processes: [
      defineProcess({
        ...named('process'),
        correlate: event => event.aggregate.id,
        emptyState: {},
        react: (_, event) => handle('process')(event) ?? [],
      }),
    ],
  }
}
const allSaw = (type: string) => ['concurrent', 'ordered', 'process'].map(name => `${name} ${type}`)

for (const filter of [{ aggregateTypes: ['order'], eventTypes: ['Ordered'] }, { eventTypes: ['Ordered'] }])
  t.test(`a renamed event is not skipped while its file is broken, with ${Object.keys(filter)}`, t =>
    onVirtualTime(t, async world => {
      await happen(await world.start('a', { aggregates, partitions: 1 }), ['order', 'Placed'], 1)
      await world.stop('a')
      const seen = new Set<string>()
      const readers = readersOf(filter, seen)

      const configDirectory = t.testdir({ aggregates: { 'order.mjs': 'throw new Error("broken")' } })
      const loaded = Promise.withResolvers<void>()
      const ports = ({ openDirectory }) => ({
        openDirectory(request) {
          loaded.resolve()
          return openDirectory(request)
        },
      })
      let starting: ReturnType<typeof world.start>
      await world.outside(() => {
        starting = world.start('a', { ...readers, configDirectory, partitions: 1 }, {}, ports)
        return Promise.race([loaded.promise, starting])
      })
      const node = await starting
      await world.advance(3000)
      for (const { lastError } of (await node.status()).reactions)
        t.match(lastError?.message, /the current name of Placed of order cannot be determined/)
      await world.stop('a')

      const renaming = defineAggregate({ ...aggregates[0], upcast: { Placed: { to: 'Ordered' } } })
      await world.start('a', { ...readers, aggregates: [renaming], partitions: 1 })
      await world.advance(3000)
      t.strictSame([...seen].sort(), allSaw('Ordered'))
    }),
  )

t.test('a missing key blocks only the reactions that want its event', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', { aggregates, partitions: 1 })
    await happen(node, ['customer', 'Registered'], 1)
    await happen(node, ['order', 'Placed'], 1)
    await world.stop('a')
    const disk = world.diskOf('a')
    let isMissing = true
    world.setDisk('a', {
      ...disk,
      keys: { ...disk.keys, find: id => (isMissing ? undefined : disk.keys.find(id)) },
    })

    const seen = new Set<string>()
    const { handlers, processes } = readersOf({ eventTypes: ['Registered'] }, seen)
    const handle = () => void seen.add('other')
    const other = defineHandler({
      name: 'other',
      startFrom: 'beginning',
      filter: { eventTypes: ['Placed'] },
      handle,
    })
    await world.start('a', { aggregates, handlers: [...handlers, other], processes, partitions: 1 })
    await world.advance(3000)
    t.strictSame([...seen], ['other'])
    seen.clear()
    isMissing = false
    await world.advance(3000)
    t.strictSame([...seen].sort(), allSaw('Registered'))
  }),
)

t.test('with SQLite, neither absent kinds nor an old command id need a scan', t =>
  onVirtualTime(t, async world => {
    const { store } = world.diskOf('a', { newestEvents: 1e6 })
    const counts = countReads(world, 'a')
    const node = await world.start('a', { aggregates, partitions: 1 })
    await node.execute('order', 'old', { type: 'Placed', data: {} }, { commandId: 'long-ago' })
    await happen(node, ['order', 'Noted'], 1200, 10)

    const range = { afterIndex: 10, throughIndex: 1200, limit: 10, entriesMax: 100 }
    const endOf = (type: string) =>
      store.readPartition(1, { ...range, filter: { eventTypes: [type] } }).throughIndex
    t.equal(endOf('Paid'), 1200, 'one read skips the history for a kind that never occurred')
    t.equal(endOf('Placed'), 110, 'any other read scans a bounded range')

    // At this pace, a scan would not reach the first event in time.
    world.partsOf('a').readBudget.nextPage = () => world.advance(1000)
    counts.reset()
    t.has(await node.find('long-ago'), { found: [{ event: 'order/old/1' }] })
    t.ok(counts.rows < 1000, `${counts.rows} rows were read`)
  }),
)
