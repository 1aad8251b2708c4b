// A deletion does not wait for the archive. Even so, no restore point has only some events of an aggregate.
import t from 'tap'
import { orderKeptFor } from '../../node/shop.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const aggregates = [orderKeptFor('90d')]
const ids = Array.from({ length: 120 }, (_, number) => `o-${number}`)

t.test('every restore point has all events of an aggregate, or its deletion', t =>
  onVirtualTime(t, async world => {
    const options = { aggregates, archive: 's3://archive', partitions: 4, replicas: 1 }
    const a = await world.start('a', options)
    await world.start('b', options)
    await world.until(
      async () => new Set((await a.status()).partitions.map(({ leader }) => leader)).size === 2,
      'both nodes lead partitions',
    )
    await world.advance(60_000)
    const sendAll = (type: string) => Promise.all(ids.map(id => a.execute('order', id, { type, data: {} })))
    await sendAll('Placed')
    await a.archive.sync()
    await sendAll('Paid')

    // The writer reads some partitions over a slow link, so deletions happen between its restore point and its reads.
    world.network.setFate(() => 60)
    const archive = world.bucket('s3://archive')
    const states = new Map([[archive.names().join(), new Map(archive.objects)]])
    archive.fault = () => void states.set(archive.names().join(), new Map(archive.objects))
    const deletions = ids.map(async (id, at) => {
      await world.advance(20 * at)
      return await a.deleteAggregate('order', id)
    })
    await a.archive.sync()
    t.ok((await Promise.all(deletions)).every(({ isDeleted }) => isDeleted))
    for (const name of ['a', 'b']) world.kill(name)
    states.set(archive.names().join(), new Map(archive.objects))

    const later = [...states.values()].slice(1)
    t.ok(later.length > 0, 'the archive has grown during the deletions')
    let found = new Set<string>()
    for (const [number, objects] of later.entries()) {
      const name = `restored-${number}`
      for (const [key, bytes] of objects) world.bucket(`s3://${name}`).objects.set(key, bytes)
      await world.restore(name, { archive: `s3://${name}` })
      const node = await world.start(name, { aggregates, partitions: 4 })
      const histories = await Promise.all(ids.map(id => node.loadEvents('order', id)))
      found = new Set(histories.map(events => events.map(({ type }) => type).join(' ')))
      // All orders were paid before the new restore point. Until that is complete, the restore uses the one before all payments.
      t.notOk(found.has('Placed') && found.has('Placed Paid'), `no order has lost its payment in ${name}`)
      world.kill(name)
    }
    t.notOk(found.has('Placed'), 'the last restore used the new restore point')
  }),
)
