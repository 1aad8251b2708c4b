// Sentences of the page that depend on several things.
import t from 'tap'
import { hrefOf, hrefOfEvent, parseRoute } from '../../src/page/routes.ts'
import { adviceOf, describeBlocked, describeFaultTolerance, failingIn } from '../../src/page/words.ts'

t.test(
  'whoever reads of a dead node learns whether commands go on, and whether they still would after the next failure',
  t => {
    const partition = (...voters: readonly string[]) => ({ voters })
    const three = [partition('a', 'b', 'c'), partition('a', 'b', 'c')]
    const five = partition('a', 'b', 'c', 'd', 'e')
    const words = (partitions: typeof three, ...there: readonly string[]): string =>
      describeFaultTolerance(partitions, new Set(there)).words
    t.equal(words(three, 'a', 'b'), 'Commands go on. If another node fails, they stop.')
    t.equal(words(three, 'a'), 'Commands wait until a node is back. Do not sleep yet.')
    t.equal(words([five], 'a', 'b', 'c', 'd'), 'Commands go on, and would also go on if another node failed.')
    const mixed = [partition('a', 'b', 'c'), partition('b', 'c', 'd')]
    t.equal(
      words(mixed, 'b', 'c', 'd'),
      'Commands go on. If another node fails, commands of 1 of 2 partitions stop.',
    )
    t.equal(
      words(mixed, 'c', 'd'),
      'Commands of 1 of 2 partitions wait until a node is back. Do not sleep yet.',
    )
    t.end()
  },
)

t.test('what waits behind a failure is told in words of the business', t => {
  const typo = { aggregate: { type: 'order', id: 'typo' }, state: 'failing' } as const
  const behind = (...counts: readonly [type: string, aggregates: number][]) =>
    describeBlocked({ ...typo, behind: counts.map(([type, aggregates]) => ({ type, aggregates })) })
  t.equal(behind(['order', 7]), '7 orders wait behind order/typo.')
  t.equal(behind(['order', 1]), '1 order waits behind order/typo.')
  t.equal(behind(['order', 1], ['bank_account', 2]), '1 order and 2 bank accounts wait behind order/typo.')
  t.equal(behind(), 'What comes later for order/typo waits behind it.')
  t.equal(describeBlocked({ ...typo, state: 'refused', behind: [] }), null)
  t.end()
})

t.test('a problem leads to whom it is about, and its advice is a sentence', t => {
  t.same(failingIn('query mails has put aside 2 entries'), ['query', 'mails'])
  t.same(failingIn('a command or an event of process charge was refused'), ['process', 'charge'])
  t.same(failingIn('3 commands or events of process charge were refused'), ['process', 'charge'])
  t.equal(failingIn('node node-3 cannot be reached'), null)
  t.equal(
    adviceOf('glyn-node queries parked mails; then retry'),
    'Run glyn-node queries parked mails; then retry',
  )
  const why = 'glyn-node processes refused charge says why; then retry or drop'
  t.equal(adviceOf(why), why)
  t.equal(adviceOf('start it again'), 'Start it again')
  t.end()
})

t.test('an address names what it shows, whatever characters are in a name', t => {
  const id = 'a/b?c=d e'
  t.same(parseRoute(hrefOf(['aggregates', 'order', id])).path, ['order', id])
  t.same(
    parseRoute(hrefOf(['events'], { eventType: 'A&B', aggregateId: '' })).query.toString(),
    'eventType=A%26B',
  )
  t.equal(hrefOfEvent('order/a/1'), '#/events/order/a/1')
  t.end()
})
