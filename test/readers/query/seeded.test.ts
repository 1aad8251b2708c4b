// While a read model is copied from another member, it counts as incomplete, so that clients ask another node.
import t from 'tap'
import { QueryCompletion } from '../../../src/readers/query/host/query-completion.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'

t.test('a read model is incomplete while it is being copied', async t => {
  const clock = createManualClock()
  const completion = new QueryCompletion({
    clock,
    whyWithheld: () => null,
    progress: { done: () => ({ done: 0, total: 9 }) },
  })
  t.equal(completion.describe(), null)
  completion.setSeeding(true)
  await clock.advance(300)
  t.match(completion.describe(), { reason: 'it is being copied from another member', forMs: 300 })
  completion.setSeeding(false)
  t.equal(completion.describe(), null)
})
