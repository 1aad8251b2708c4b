// The plan of a simulation keeps what its caller has fixed.
import t from 'tap'
import { planOf } from '../../src/testing/simulate.ts'

const growingSeeds = (options: object): number[] =>
  Array.from({ length: 30 }, (_, index) => index + 1).filter(
    seed => planOf({ ...options, seed }).growth.length > 0,
  )

t.test('the cluster changes its size only if the caller has fixed neither nodes nor faults', async t => {
  t.notSame(growingSeeds({}), [])
  t.same(growingSeeds({ nodes: 3 }), [])
  t.same(growingSeeds({ faults: [] }), [])
})
