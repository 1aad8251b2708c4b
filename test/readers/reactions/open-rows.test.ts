// What other partitions learn about the unfinished rows of a lane.
import t from 'tap'
import { Tail } from '../../../src/readers/reactions/backlogs/tail.ts'
import { OpenRows } from '../../../src/readers/reactions/causal-order/open-rows.ts'

t.test('a wait for the first row of an entry in a tail does not wait for the second', async t => {
  const tail = new Tail()
  const [first, second] = [0, 1].map(rank => ({ index: 5, key: 9, slot: rank, rank }))
  for (const row of [first, second]) tail.push(row)
  const rows = new OpenRows({ partition: 1, tails: new Map([['a', tail]]), commandIdOf: () => '' })
  let isFinished = false
  void rows.whenFinished('a', [9, 1, 5, 0]).then(() => (isFinished = true))
  tail.shift(1)
  const open = rows.open({ partition: 1, index: 5 }, 'a', first)
  rows.leftTail('a', first)
  await new Promise(setImmediate)
  t.notOk(isFinished)
  rows.close(open)
  await new Promise(setImmediate)
  t.ok(isFinished)
})
