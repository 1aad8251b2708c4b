// Events of one aggregate are told to a process in their order, whatever the process does wrong meanwhile.
import t from 'tap'
import type { NodeApi } from '../../src/api/node-api.ts'
import { defineProcess } from '../../src/reaction/define-process.ts'
import { eventually } from '../support/eventually.ts'
import { add, createPlace, reactionOf } from './on-a-node.ts'

t.setTimeout(120_000)

/** Remembers what it was told. `correlate` throws for an event that adds `bad`. */
const listing = (bad: number | null) =>
  defineProcess<readonly number[]>({
    name: 'listing',
    startFrom: 'beginning',
    emptyState: [],
    correlate(event) {
      const { by } = event.data as { by: number }
      if (by === bad) throw new Error(`${by} is not known`)
      return event.aggregate.id
    },
    react: (state, event) => ({ state: [...state, (event.data as { by: number }).by] }),
  })

t.test(
  'what correlate throws at comes before later events of its aggregate, when that is corrected',
  async t => {
    const place = createPlace(t)
    const first = await place.start({ partitions: 1 })
    for (const by of [1, 2, 3]) await add(first, 'a', by)
    await add(first, 'b', 1)
    await first.close()

    const told = async (node: NodeApi, id: string) => {
      const { state } = await node.loadAggregate('glyn.process.listing', id)
      return (state as { readonly state: readonly number[] }).state
    }
    const second = await place.start({ partitions: 1, processes: [listing(2)] })
    await eventually(async () => (await told(second, 'b')).length === 1, 'others go on')
    t.match(await reactionOf(second, 'listing'), { lastError: { message: '2 is not known' } })
    await second.close()

    const third = await place.start({ partitions: 1, processes: [listing(null)] })
    await eventually(async () => (await told(third, 'a')).length === 3, 'all is told')
    t.strictSame(await told(third, 'a'), [1, 2, 3])
  },
)
