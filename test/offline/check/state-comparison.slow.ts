// States are compared between commands, at a cost that is linear in the number of commands.
import t from 'tap'
import { StateComparison } from '../../../src/offline/check/aggregates/state-comparison.ts'

/** Replays a growing list twice, and counts how often its items are read. */
function replay(
  commands: number,
  change: (state: { items: object[]; open: number }, command: number) => void,
) {
  let reads = 0
  const item = () => ({
    get value() {
      reads += 1
      return 1
    },
  })
  const comparison = new StateComparison(() => true)
  const [old, next] = [0, 1].map(() => ({ items: [] as object[], open: 0 }))
  for (let command = 1; command <= commands; command += 1) {
    for (const state of [old, next]) state.items.push(item())
    change(next, command)
    const found = comparison.afterCommand(old, next)
    if (found !== null) return { reads, command, path: found.path }
  }
  return { reads }
}

t.test('ten times the commands cost about ten times as much', async t => {
  const [short, long] = [1000, 10_000].map(commands => replay(commands, () => {}).reads)
  t.ok(long < 12 * short, `${short} and ${long} reads`)
})

t.test('a small field of a large state is compared after every command', async t => {
  for (const wrongAt of [3000, 3001, 3002])
    t.match(
      replay(4000, (state, command) => {
        state.open = Number(command === wrongAt)
      }),
      { command: wrongAt, path: ['open'] },
    )
})

t.test('a lasting difference in a large field is found before the end', async t => {
  const found = replay(4000, (state, command) => {
    if (command === 3000) state.items[7] = { value: 2 }
  })
  t.same(found.path, ['items', 7, 'value'])
})
