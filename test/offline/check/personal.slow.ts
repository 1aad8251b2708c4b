// `check` compares `personal` with the encrypted events of the history.
import t from 'tap'
import { edited, runShop, shop, textsOf } from './shop.ts'

const declaring = (personal: string) =>
  edited(shop, ['aggregates', 'events:', `subject: (_, id) => id, ${personal} events:`])

t.test('it names the fields to classify, and those that were stored as kept', async t => {
  const running = declaring("personal: { Opened: { cents: 'keep', email: 'keep' } },")
  const { check } = await runShop(t, running)
  t.notMatch(JSON.stringify(await check(running)), '"personal"')

  const lacking = await check(declaring("personal: { Opened: { cents: 'keep' } },"))
  t.match(textsOf(lacking, 'failed'), [/^aggregate order: .* would fail: Opened \(email\)$/])

  const changed = await check(declaring("personal: { Opened: { cents: 'keep', email: () => '' } },"))
  t.match(textsOf(changed, 'warning').join(), /forget cannot erase them there: Opened \(email\)/)

  const missing = await check(declaring(''))
  t.match(
    textsOf(missing, 'failed').join(),
    /no `personal`, so a node would not start.* Opened \(cents, email\)/,
  )
})
