// The world `instances`: instances receive events and rejections from all partitions, and one instance receives every event.
import { defineProcess, send } from '../../src/index.ts'
import { counter, totals } from '../../src/testing/default-setup.ts'
import { createDice } from '../../src/testing/simulator/world/seeded-random.ts'
import { tally } from './scenarios/counter-variants.ts'
import type { InternalOptions } from './scenarios/simulate.ts'

const common = { startFrom: 'beginning', emptyState: { events: 0 } } as const
/** These ids cover all three partitions. */
const ids = ['b', 'g', 'j', 'l']

/** Its tallies reject many commands, and it also receives their events, which a rejection must not overtake. */
const saga = defineProcess({
  ...common,
  name: 'saga',
  filter: { aggregateTypes: ['counter', 'tally'] },
  correlate: ({ sequence }) => `saga-${sequence % 5}`,
  react({ events }, { aggregate, data }) {
    const commands =
      aggregate.type === 'counter' ? [send('tally', aggregate.id, { type: 'Count', data })] : []
    return { state: { events: events + 1 }, do: commands }
  },
  rejected() {},
})

const census = defineProcess({
  ...common,
  name: 'census',
  filter: { aggregateTypes: ['counter'] },
  correlate: () => 'all',
  react: ({ events }) => ({ state: { events: events + 1 } }),
})

export function instanceWorld(seed: number): InternalOptions {
  const dice = createDice(seed).apart('world')
  const onError = dice.pick(['retry', 'park'])
  return {
    seed,
    nodes: dice.pick([3, 3, 4]),
    partitions: 3,
    clients: 2,
    seconds: 4,
    expect: null,
    growth: [],
    slowDisk: false,
    claims: false,
    reacts: false,
    ordered: dice.chance(0.2),
    pauses: dice.chance(0.5),
    upgrades: dice.chance(0.25),
    restores: dice.chance(0.25),
    aggregates: [counter, tally],
    queries: [totals],
    processes: [saga, census].map(process => ({ ...process, onError })),
    async workload(client) {
      const add = () =>
        client.execute('counter', client.dice.pick(ids), {
          type: 'Add',
          data: { by: client.dice.pick([-4, -3, -2, 2, 3]) },
        })
      await Promise.all(Array.from({ length: client.dice.pick([1, 1, 1, 8]) }, add))
      await client.pause(150)
    },
  }
}
