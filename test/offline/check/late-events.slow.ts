// `check` names the events that an ended instance of release 0.13.0 ignored, and that are now parked.
import t from 'tap'
import { edited, runShop, shop, textsOf } from './shop.ts'

const tracking = {
  ...shop,
  'processes/hold.js': `import { after, again, defineProcess, end } from 'glyn-node'
    export default defineProcess({ name: 'hold', correlate: event => event.aggregate.id, emptyState: { seen: 0 },
      react: ({ seen }) => (seen === 2 ? end() : { state: { seen: seen + 1 }, do: [after('1h', again(), { name: 'wait' })] }) })`,
}

t.test('an event that has begun no instance, but would begin one, is named with the edit', async t => {
  const { node, world, check } = await runShop(t, tracking)
  const warningsOf = async files => textsOf(await check(files), 'warning')
  await node.execute('order', 'o-1', { type: 'Expire', data: {} })
  t.strictSame(await warningsOf(tracking), [], 'no instance ends')
  await node.execute('order', 'o-1', { type: 'Expire', data: {} })
  await world.advance(1000)
  t.match(await warningsOf(tracking), [/^process hold: parks Expired after the end/])
  const harmless = edited(tracking, [
    'processes',
    'emptyState',
    "harmlessAfterEnd: { events: ['Expired'] }, emptyState",
  ])
  t.strictSame(await warningsOf(harmless), [])
})
