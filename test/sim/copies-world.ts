// Replicas fall far behind and copy history in bulk, while senders and receivers fail and events are removed or erased.
import type { SimulateOptions } from '../../src/testing/simulate.ts'
import { createDice } from '../../src/testing/simulator/seeded-random.ts'

export function copiesWorld(seed: number): SimulateOptions {
  const dice = createDice(seed).apart('world')
  return {
    seed,
    nodes: dice.pick([3, 3, 4]),
    replicas: 3,
    partitions: 1,
    clients: 8,
    seconds: 5,
    expect: null,
    reacts: false,
    claims: false,
    ordered: false,
    ends: dice.chance(0.3),
    forgets: dice.chance(0.3),
    restores: false,
    faults: [
      'left-behind',
      'lost-disk',
      'join',
      dice.pick(['crash', 'partition', 'one-way', 'slow-disk'] as const),
    ],
  }
}
