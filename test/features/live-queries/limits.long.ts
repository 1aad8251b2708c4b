// The limits of live queries at their real sizes.
import t from 'tap'
import { watchLimits } from '../../../src/features/live-queries/watch-limits.ts'
import { counter } from '../../support/counter.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { totals } from './totals.ts'

t.setTimeout(120_000)

const large = 'x'.repeat(1_000_000)
const options = { aggregates: [counter], queries: [totals({ large: () => large })], partitions: 1 }

t.test('a node refuses more watches than its limit, until one ends', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', options)
    await node.query('totals', 'of', { id: 'c-1' })
    const open = () => node.watchJson('totals', 'of', { id: 'c-1' })[Symbol.asyncIterator]()
    const all = Array.from({ length: watchLimits.watchesMax }, open)
    await Promise.all(all.map(watch => watch.next()))
    await t.rejects(open().next(), { code: 'OVERLOADED', message: /10000 watches/ })
    await all[0].return()
    t.match(await open().next(), { value: { json: '0' } })
  }),
)

t.test('a node refuses a watch whose answer it has no memory for, until one ends', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', options)
    const open = (page: number) => node.watchJson('totals', 'large', { page })[Symbol.asyncIterator]()
    const length = Math.floor(watchLimits.keptCharactersMax / (large.length + 2))
    const all = Array.from({ length }, (_, page) => open(page))
    for (const watch of all) await watch.next()
    await t.rejects(open(-1).next(), { code: 'OVERLOADED', message: /exceed 256 MiB/ })
    await all[0].return()
    t.equal((await open(-1).next()).value.json.length, large.length + 2)
  }),
)
