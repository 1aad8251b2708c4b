// Activities and projections continue from what a release has stored. `record-readers.ts` records it.
import { chmodSync, cpSync, existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import * as glyn from '../../src/index.ts'
import { eventually, repository } from '../e2e/real-node.ts'
import { directoryOf } from '../support/directory-of.ts'
import { projectOrders, type RecordedReaders, seenBy, shopOptions } from './readers-application.ts'

const released = join(repository, 'test/released')
const releases = readdirSync(released).filter(name => existsSync(join(released, name, 'readers')))
t.ok(releases.includes('0.5.0'))

const orders = ['done', 'halfway', 'unanswered']

for (const release of releases)
  t.test(
    `${release}: only unfinished calls are repeated, and a projection counts each event once`,
    async t => {
      const recorded = join(released, release, 'readers')
      const expected = JSON.parse(readFileSync(join(recorded, 'expected.json'), 'utf8')) as RecordedReaders
      const dataDirectory = join(directoryOf(t), 'node')
      cpSync(join(recorded, 'node'), dataDirectory, { recursive: true })
      // Git does not keep this mode.
      chmodSync(join(dataDirectory, 'identity.key'), 0o600)
      const calls: string[] = []
      const node = await glyn.createNode({
        dataDirectory,
        ...shopOptions(glyn, async (_, { idempotencyKey }) => void calls.push(idempotencyKey)),
      })
      t.teardown(() => node.close())

      for (const id of orders)
        await eventually(async () => (await seenBy(node, id)).includes('Capture'), `${id} is charged`)
      await eventually(
        async () => (await node.status()).reactions.every(({ lag }) => lag === 0),
        'the activity is idle',
      )
      t.same(calls.toSorted(), [...expected.unfinishedCalls, 'charge:order/unanswered/1:page-2'].sort())
      for (const id of orders) t.same(await seenBy(node, id), ['Pay', 'Reserve', 'Capture'], id)

      t.equal(expected.projection.eventIds.length, 3, 'the checkpoint is in the middle of the history')
      const { eventIds } = await projectOrders(node, expected.projection)
      t.same(
        eventIds.toSorted(),
        orders.flatMap(id => [1, 2, 3].map(sequence => `order/${id}/${sequence}`)),
      )
    },
  )
