// `check` warns of a query that would keep personal data, without failing a release that works today.
import t from 'tap'
import { edited, runShop, shop, textsOf } from './shop.ts'

t.test('a filter that excludes glyn.Forgotten is a warning', async t => {
  const personal = edited(shop, ['aggregates', 'events:', 'subject: (_, id) => id, events:'])
  const { check } = await runShop(t, personal, { orders: 0 })
  const warning = /query orders: its filter excludes glyn\.Forgotten, so .* from order outlives forget/
  const report = await check(personal, '--fail-on-risk')
  t.match([report.code, textsOf(report, 'warning').join()], [0, warning])
  const corrected = await check(edited(personal, ['queries', "'Opened'", "'Opened', 'glyn.Forgotten'"]))
  t.notMatch(textsOf(corrected, 'warning').join(), warning)
})
