// A large answer that has to wait for its turn is not computed again and again.
import t from 'tap'
import {
  createSizeGuard,
  largeAnswerBytes,
  refusedBytesOf,
} from '../../../src/readers/query/thread/answers/size-guard.ts'

t.test('the sizes of the last 32 large answers are remembered until they are answered', async t => {
  const large = 'x'.repeat(largeAnswerBytes + 1)
  const guard = createSizeGuard('sum', large.length)
  const ask = (id, json, refusesLarge = true) =>
    guard({ question: 'all', parameters: `${id}`, refusesLarge }, async () => json).then(
      () => 'answered',
      error => refusedBytesOf(error) ?? error.code,
    )
  t.equal(await ask(0, `${large}x`), 'QUERY_FAILED')
  t.equal(await ask(0, large, false), 'answered')
  const refused = await Promise.all(Array.from({ length: 32 }, (_, index) => ask(index + 1, large)))
  t.same(refused, Array(32).fill(large.length))
  t.same([await ask(0, '1'), await ask(1, '1')], ['answered', large.length])
  t.same([await ask(1, '1', false), await ask(1, '1')], ['answered', 'answered'])
})
