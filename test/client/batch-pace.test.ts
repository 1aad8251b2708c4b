// A small batch waits for the previous one only while the node is busy.
import t from 'tap'
import { combineCommands } from '../../src/client/combine-commands.ts'
import { createManualClock } from '../mesh/manual-clock.ts'

/** A client whose first batch took `lowestMs`, and whose later ones took `usualMs`. */
async function createClient({ lowestMs, usualMs }) {
  const clock = createManualClock()
  const node = { latencyMs: lowestMs, batches: [] as number[] }
  async function* answer(commands) {
    await new Promise(resolve => clock.after(node.latencyMs, resolve))
    yield Buffer.from(commands.map((_, index) => `{"index":${index},"outcome":{}}\n`).join(''))
  }
  async function stream({ body }) {
    const { commands } = JSON.parse(body)
    node.batches.push(commands.length)
    return answer(commands)
  }
  const execute = combineCommands({ beginAttempt: () => ({}), stream }, clock)
  /** Issues commands in one turn, lets time pass, and returns the sizes of the batches that were sent meanwhile. */
  async function issue(count: number, ms: number) {
    for (let id = 0; id < count; id += 1) void execute({ type: 'a', id: `${id}` }, { type: 'Add' }, {})
    await clock.advance(ms)
    await clock.advance(0)
    return node.batches.splice(0)
  }
  await issue(2, lowestMs)
  node.latencyMs = usualMs
  for (let count = 0; count < 30; count += 1) await issue(2, usualMs)
  return issue
}

t.test('on a busy node, small batches merge until the previous one is answered', async t => {
  const issue = await createClient({ lowestMs: 1, usualMs: 6 })
  t.same([await issue(2, 2), await issue(2, 2), await issue(3, 2)], [[2], [], [5]])
  t.same(await issue(16, 0), [16], 'a large batch does not wait')
})

t.test('a slow batch delays others by 25 ms at most', async t => {
  const issue = await createClient({ lowestMs: 1, usualMs: 500 })
  t.same([await issue(2, 0), await issue(3, 24), await issue(0, 1)], [[2], [], [3]])
})

t.test('the batches to a distant node overlap', async t => {
  const issue = await createClient({ lowestMs: 50, usualMs: 60 })
  t.same([await issue(2, 1), await issue(3, 1)], [[2], [3]])
})
