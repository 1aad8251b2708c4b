// The table of who is to blame, row by row: what was under way, how often the one has failed before, and what its owner wants.
import t from 'tap'
import { blame, type FailurePolicy, type Verdict } from '../../src/readers/blame.ts'

type Case = readonly [
  underWay: number,
  before: number,
  onError: FailurePolicy['onError'],
  next: Verdict,
  attempts: number,
]

/** Three attempts are enough. */
const cases: readonly Case[] = [
  [0, 0, 'retry', 'again', 0],
  [0, 2, 'park', 'again', 2],
  [0, 9, 'skip', 'again', 9],
  [0, 0, 'stop', 'again', 0],
  [2, 0, 'retry', 'singly', 0],
  [100, 2, 'park', 'singly', 2],
  [2, 9, 'skip', 'singly', 9],
  [2, 0, 'stop', 'singly', 0],
  [1, 0, 'stop', 'stop', 1],
  [1, 0, 'retry', 'again', 1],
  [1, 999, 'retry', 'again', 1000],
  [1, 1, 'park', 'again', 2],
  [1, 1, 'skip', 'again', 2],
  [1, 2, 'park', 'park', 3],
  [1, 2, 'skip', 'skip', 3],
  // It could not be parked when it was time to: the list was full.
  [1, 7, 'park', 'park', 8],
]

for (const [underWay, before, onError, next, attempts] of cases) {
  t.test(`${underWay} under way, ${before} attempts before, ${onError}: ${next}`, async t => {
    t.strictSame(blame(underWay, { onError, attemptsMax: 3, attempts: before }), { next, attempts })
  })
}

t.test('without a policy, the only one is to blame, and several come one by one', async t => {
  t.strictSame(
    [0, 1, 2].map(underWay => blame(underWay).next),
    ['again', 'again', 'singly'],
  )
})
