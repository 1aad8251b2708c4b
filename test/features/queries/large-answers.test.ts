// Large answers take turns within their deadline, on virtual time.
import t from 'tap'
import { repeat } from '../../../src/time/waiting.ts'
import { counter } from '../../support/counter.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'
import { totals } from '../live-queries/totals.ts'

const mebibyte = 1024 ** 2

async function setUp(world: World) {
  const runs: string[] = []
  const large = (_, { id }) => runs.push(id) && 'x'.repeat(5 * mebibyte)
  const node = await world.start('a', { aggregates: [counter], queries: [totals({ large })], partitions: 1 })
  const answered: string[] = []
  /** Asks as a transport does whose client has not read yet. The answer counts as 125 MiB, so no other fits. */
  async function ask(id: string, options = {}, bytes = 125 * mebibyte) {
    const answer = await node.queryJson('totals', 'large', { id }, options)
    answered.push(id)
    const account = node.unsentBytes().open('large-answer', () => answered.push(`${id} was cut`))
    account.hold(answer, bytes)
    return account
  }
  return { node, runs, answered, ask }
}

t.test('large answers wait in order until the earlier ones are read, and small ones do not wait', t =>
  onVirtualTime(t, async world => {
    const { node, runs, answered, ask } = await setUp(world)
    const first = await ask('a')
    t.same(runs, ['a'], 'a single large answer runs once')
    const [second, third] = [ask('a'), ask('c')]
    await world.advance(2000)
    t.same(answered, ['a'])
    t.same(runs, ['a', 'c'], 'a question that is known to be large does not run before its turn')
    t.equal(await node.query('totals', 'of', { id: 'c-1' }), 0)
    first.end()
    await Promise.all([second, third])
    t.same(answered, ['a', 'a', 'c'])
  }),
)

t.test('large answers that fit together do not wait for each other', t =>
  onVirtualTime(t, async world => {
    const { answered, ask } = await setUp(world)
    await Promise.all(['a', 'b', 'c'].map(id => ask(id, {}, 5 * mebibyte)))
    t.same(answered, ['a', 'b', 'c'])
  }),
)

t.test('the wait ends with the deadline, the signal, a stalled reader or the node', t =>
  onVirtualTime(t, async world => {
    const { answered, ask } = await setUp(world)
    const slow = await ask('slow')
    const startedMs = world.clock.now()
    await t.rejects(ask('late', { timeoutMs: 3000 }), {
      code: 'TIMEOUT',
      message: /within 3000 ms, because its answer of \d+ bytes waited behind other large answers/,
    })
    t.equal(Math.round(world.clock.now() - startedMs), 3000)
    const stop = new AbortController()
    const aborted = t.rejects(ask('aborted', { signal: stop.signal }), { message: 'enough' })
    await world.advance(100)
    stop.abort(new Error('enough'))
    await aborted

    slow.progress()
    const next = ask('next')
    await world.advance(4900)
    t.same(answered, ['slow'])
    const { progress } = await next
    t.same(answered, ['slow', 'slow was cut', 'next'])

    const refused = t.rejects(ask('last'), { code: 'SHUTTING_DOWN' })
    await world.advance(100)
    const stopReading = repeat(world.clock, 1000, progress)
    await world.stop('a')
    stopReading()
    await refused
  }),
)
