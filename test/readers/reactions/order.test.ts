// Events of one aggregate are told to a process in their order, whatever the process does wrong meanwhile.
import t from 'tap'
import type { NodeApi } from '../../../src/api/node-api.ts'
import { defineProcess } from '../../../src/readers/process/define-process.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { deploy } from './counter-node.ts'
import { add, reactionOf } from './on-a-node.ts'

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

t.test('an event that correlate threw on is delivered before later events once the code is fixed', t =>
  onVirtualTime(t, async world => {
    const first = await deploy(world, { partitions: 1 })
    for (const by of [1, 2, 3]) await add(first, 'a', by)
    await add(first, 'b', 1)

    const told = async (node: NodeApi, id: string) => {
      const { state } = await node.loadAggregate('glyn.process.listing', id)
      return (state as { readonly state: readonly number[] }).state
    }
    const second = await deploy(world, { partitions: 1, processes: [listing(2)] })
    await world.until(async () => (await told(second, 'b')).length === 1, 'others go on')
    t.match(await reactionOf(second, 'listing'), { lastError: { message: '2 is not known' } })

    const third = await deploy(world, { partitions: 1, processes: [listing(null)] })
    await world.until(async () => (await told(third, 'a')).length === 3, 'all is told')
    t.strictSame(await told(third, 'a'), [1, 2, 3])
  }),
)
