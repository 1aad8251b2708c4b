// `check` compares `personal` with the encrypted events of the history.
import t from 'tap'
import { edited, runShop, shop, textsOf } from './shop.ts'

const declaring = (personal: string) =>
  edited(shop, ['aggregates', 'events:', `subject: (_, id) => id, ${personal} events:`])

t.test('it names the fields to classify, and those that were stored as kept', async t => {
  const running = declaring("personal: { Opened: { cents: 'keep', email: 'keep' }, Expired: {} },")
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

t.test('it names declared events without rules, useless rules, and events from before `subject`', async t => {
  const { check } = await runShop(t)
  const next = (subject: string, schemas = '', rules = '') =>
    check(
      edited(
        shop,
        ['aggregates', "events: ['Opened', ", `subject: ${subject}, events: ['Moved', 'Opened', `],
        ['aggregates', 'eventSchemas: {', `eventSchemas: { Expired: z.object({}), ${schemas}`],
        [
          'aggregates',
          'handle:',
          `personal: { Opened: { cents: 'keep', email: () => '' }, ${rules} }, handle:`,
        ],
      ),
    )
  const moved =
    'Moved: z.strictObject({ to: z.object({ street: z.string(), city: z.string() }), more: z.any() }),'
  const always = '(_, id) => id'

  const unruled = await next(always, moved)
  t.match(textsOf(unruled, 'failed'), [/would fail: Moved \(to, more\)$/])
  t.match(textsOf(unruled, 'warning').join(), /had no subject .* Opened \(email\)/)
  const nested = await next(always, moved, "Moved: { to: { city: 'keep' }, more: { a: 'keep' } }")
  t.match(textsOf(nested, 'failed'), [/would fail: Moved \(to\.street\)$/])
  const path = await next(always, moved, "Moved: { to: 'keep', 'to.street': () => '', more: 'keep' }")
  t.match(textsOf(path, 'failed'), [/a node would not start: .* 'to\.street'/])

  const schemaless = await next('event => event.data.customer')
  t.match(textsOf(schemaless, 'warning').join(), /has no rules for Moved, so a command fails if/)
  for (const schemas of [moved, '']) {
    const report = await next("({ type }, id) => (type === 'Opened' ? id : undefined)", schemas)
    t.notMatch(JSON.stringify(report), 'Moved (', 'an event without a subject needs no rules')
    t.notMatch(JSON.stringify(report), 'no rules for')
  }
})
