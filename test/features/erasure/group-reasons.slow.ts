// A rejection may come from any member of a group. If that member has a `subject`, the reason is stored nowhere in plain text.
import t from 'tap'
import type { AnyAggregate } from '../../../src/core/aggregate/aggregate.ts'
import { reasonNotKept } from '../../../src/core/aggregate/outcome.ts'
import { defineProcess, send } from '../../../src/index.ts'
import { till } from '../../node/shop.ts'
import { startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { assign, club, member } from '../claims/club.ts'

const personal: AnyAggregate = { ...member, subject: (_event, id) => id }
const taking = assign({ bob: ['secret'] })
const reason = 'email:secret is taken by another aggregate'

t.test('the unique value of a member is not stored with the rejection of a command to its group', t =>
  onVirtualTime(t, async world => {
    const received: string[] = []
    const sending = {
      filter: { aggregateTypes: ['till'] },
      correlate: () => 'only',
      emptyState: null,
      react: () => [send('club', 'x', taking)],
    }
    const processes = [
      defineProcess({ ...sending, name: 'listing' }),
      defineProcess({
        ...sending,
        name: 'handling',
        rejected: (_, { message }) => void received.push(message),
      }),
    ]
    const node = await startMember(world, 'a', {
      partitions: 1,
      aggregates: [club, personal, till],
      processes,
    })
    await node.execute(club, 'x', assign({ ann: ['secret'], bob: ['bob'] }))

    t.match(await node.execute(club, 'x', taking, { retry: true, commandId: 'again' }), { message: reason })
    await node.execute('till', 't', { type: 'Pay', data: {} })
    await world.until(
      async () => received.length > 0 && (await node.processes.refused('listing')).length > 0,
      'both processes have the rejection',
    )
    t.same(received, [reason])
    t.match(await node.processes.refused('listing'), [{ code: 'claimed', message: reasonNotKept }])
    await world.advance(10_000)

    const { events } = node.store.readPartition(1, { afterIndex: 0, throughIndex: 1000, limit: 1000 })
    const outcomes = events.filter(({ aggregateType }) => aggregateType === 'glyn.outcome')
    t.equal(outcomes.length, 3)
    t.notMatch(JSON.stringify(outcomes), /email:secret/, 'the stored outcomes')
    t.notMatch(JSON.stringify([...node.store.settings()]), /email:secret/, 'the refusals for `explain`')
  }),
)
