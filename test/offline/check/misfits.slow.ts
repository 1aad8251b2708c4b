// `check` names the stored events for which the release gate would refuse a release.
import t from 'tap'
import { edited, runShop, shop, textsOf } from './shop.ts'

const schema = 'Opened: z.object({ cents: z.int() })'

t.test(
  'it names a default that stored events lack, also if the code is unchanged, and prints both edits',
  async t => {
    const withDefault = edited(shop, [
      'aggregates',
      schema,
      'Opened: z.object({ cents: z.int(), fee: z.int().default(0) })',
    ])
    const { cli, write, world, check } = await runShop(t)
    const expected =
      /3 of 3 events do not fit .* in the field fee\n.*upcast: { Opened: .* write \.optional\(\)/
    t.match((await cli(withDefault)).out, expected)
    const same = write(withDefault)
    t.match((await world.cli(`check --config ${same} --against ${same}`)).out, expected)
    t.same(
      textsOf(await check(edited(withDefault, ['aggregates', '.default(0)', '.optional()'])), 'failed'),
      [],
    )
  },
)

t.test('it names an upcaster that fails only for the stand-ins', async t => {
  const personal = "subject: (_, id) => id, personal: { Opened: { cents: 'keep', email: () => 'erased' } },"
  const running = edited(shop, ['aggregates', 'events:', `${personal} events:`])
  const { check } = await runShop(t, running)
  const upcasting = (domain: string) =>
    edited(
      running,
      ['aggregates', 'events:', `upcast: { Opened: [data => ({ ...data, email: ${domain} })] }, events:`],
      ['aggregates', schema, 'Opened: z.object({ cents: z.int(), email: z.string() })'],
    )
  const misfitsOf = async (domain: string) =>
    textsOf(await check(upcasting(domain)), 'failed').filter(text => text.includes('do not fit'))
  t.match(await misfitsOf("data.email.split('@')[1]"), [
    /3 of 3 events .* order\/o-1\/1 \(Opened v1, once its subject is erased\) in the field email$/,
  ])
  t.match(await misfitsOf("data.email.split('@')[1].trim()"), [/once its subject is erased\): Cannot read/])
  t.same(await misfitsOf("data.email.split('@')[1] ?? ''"), [])
})

t.test('it names a default of another type than its field', async t => {
  const { check } = await runShop(t)
  const wrong = edited(shop, ['aggregates', schema, "Opened: z.object({ cents: z.int().default('0') })"])
  t.match(
    textsOf(await check(wrong), 'warning').join(),
    /writes Opened without a field that has a default: a default has another type/,
  )
})
