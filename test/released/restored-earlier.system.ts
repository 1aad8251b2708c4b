// The pause after a restore applies only to restores by this release.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import * as current from '../../src/index.ts'
import { run } from '../e2e/real-node.ts'
import { eventually } from '../support/eventually.ts'
import { createFolder } from '../support/memory-io.ts'
import { checkOut, hasRelease } from './check-out.ts'

t.setTimeout(180_000)

const everybody = ['activity', 'consumer', 'function query', 'handler', 'timer']

t.test(
  'an upgrade pauses nothing in a cluster that release 0.12.0 has restored',
  { skip: !hasRelease('0.12.0') && 'git lacks the release' },
  async t => {
    const checkout = checkOut('0.12.0', { sharesPackages: true })
    t.teardown(checkout.close)
    const released = await import(join(checkout.folder, 'src/index.ts'))
    const folder = await createFolder(t)
    const calls = new Set<string>()
    let node: current.GlynNode
    t.teardown(() => node.close())

    async function start(glyn, name: string): Promise<void> {
      await node?.close()
      const filter = { aggregateTypes: ['order'], eventTypes: ['Place'] }
      const record = (reader: string) => event => void calls.add(`${reader} ${event.aggregate.id}`)
      node = await glyn.createNode({
        topic: 'shop',
        partitions: 2,
        dataDirectory: join(folder, name),
        aggregates: [
          glyn.defineAggregate({
            type: 'order',
            emptyState: {},
            handle: (_, { type }) => ({ type, data: {} }),
            apply: state => state,
          }),
        ],
        processes: [
          glyn.defineProcess({
            name: 'reminder',
            filter,
            correlate: event => event.aggregate.id,
            emptyState: {},
            react: (_, { aggregate }) => [
              glyn.after('100ms', glyn.send('order', aggregate.id, { type: 'Remind', data: {} })),
            ],
          }),
        ],
        handlers: [
          glyn.defineHandler({ name: 'mail', filter, handle: record('handler') }),
          glyn.defineHandler({ name: 'remind', filter: { eventTypes: ['Remind'] }, handle: record('timer') }),
          glyn.defineActivity({ name: 'charge', filter, handle: record('activity') }),
        ],
        queries: [
          function webhook(id) {
            calls.add(`function query ${id}`)
          },
        ],
      })
      await eventually(
        async () => (await node.status()).reactions.every(({ state }) => state === 'running'),
        'the reactions run',
      )
    }

    async function expectCalls(id: string, readers: readonly string[]): Promise<void> {
      await node.execute('order', id, { type: 'Place', data: {} })
      const called = () => everybody.filter(reader => calls.has(`${reader} ${id}`))
      await eventually(
        async () => {
          const { lease, events } = await node.consumers.pull('billing', { timeoutMs: 100 })
          for (const { aggregate } of events) calls.add(`consumer ${aggregate.id}`)
          if (lease !== null) await node.consumers.ack('billing', lease)
          return called().length >= readers.length
        },
        `${readers.join(', ')} receive ${id}`,
      )
      t.same(called(), readers, id)
    }

    await start(released, 'first')
    await node.consumers.create('billing', { from: 'start' })
    await expectCalls('before', everybody)
    writeFileSync(join(folder, 'shop.backup'), Buffer.concat(await Array.fromAsync(node.backup())))
    await node.close()
    const restore = ['restore', join(folder, 'shop.backup'), '--data-dir', join(folder, 'restored')]
    t.match(await run(restore, { checkout: checkout.folder }), { code: 0 })

    // Release 0.12.0 pauses only activities, and an operator resumes each by its name.
    const withoutActivity = everybody.slice(1)
    await start(released, 'restored')
    await expectCalls('restored', withoutActivity)
    await start(current, 'restored')
    await expectCalls('upgraded', withoutActivity)
    t.same(await node.resume(), { wasPaused: false })
    await node.handlers.resume('charge')
    await expectCalls('resumed', everybody)
    t.same(
      (await node.status()).reactions.filter(({ pausedBy }) => pausedBy !== undefined),
      [],
    )
  },
)
