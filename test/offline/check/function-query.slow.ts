// `check` cannot call a function query, which matters only if the release changes it.
import t from 'tap'
import { edited, runShop, shop, textsOf } from './shop.ts'

t.test('an unchanged function query passes, unless its events are upcast differently', async t => {
  const audited = { ...shop, 'queries/audit.js': 'export default () => {}' }
  const { check } = await runShop(t, audited)
  t.equal((await check(audited)).code, 0)
  const upcasting = ['aggregates', 'events:', "upcast: { Placed: { to: 'Opened' } }, events:"] as const
  for (const edit of [['queries/audit', '{}', 'void 0'] as const, upcasting])
    t.match(textsOf(await check(edited(audited, edit)), 'skipped'), [/^query audit: a function query/])
})
