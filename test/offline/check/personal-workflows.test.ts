// `check` names a process manager or a query that reads a field which the next release declares as personal.
import t from 'tap'
import { edited, runShop, shop, textsOf } from './shop.ts'

const declaration = [
  'aggregates',
  'state })',
  "state, subject: (_, id) => id, personal: { Opened: { cents: 'keep', email: () => '' } } })",
] as const

t.test('a history without personal fields shows the read that would fail', async t => {
  const reading = edited(
    shop,
    ['aggregates', 'cents: z.int() })', 'cents: z.int(), email: z.string() })'],
    ['processes', "{ name: 'hold' }", "{ name: event.data.email.split('@')[0] }"],
  )
  const { check } = await runShop(t, reading)
  const declared = edited(reading, declaration)
  const finding =
    /process hold: processes\/hold.js would fail at .*: it reads or copies the personal field email of Opened/
  const report = await check(declared)
  t.match([report.code, textsOf(report, 'failed').join()], [1, finding])
  const corrected = edited(declared, ['processes', 'event.data.email', "'ann@'"])
  t.same(textsOf(await check(corrected), 'failed'), [])
})

t.test('so does a query with onMessage, which no erasure could rebuild', async t => {
  const reading = edited(
    shop,
    ['aggregates', 'cents: z.int() })', 'cents: z.int(), email: z.string() })'],
    ['queries', '.run(id, data.cents) }', '.run(data.email + id, data.cents) }, onMessage() {}'],
  )
  const { check } = await runShop(t, reading)
  const report = await check(edited(reading, declaration))
  t.match(
    textsOf(report, 'failed').join(),
    /reads the personal field email of Opened, but it has an onMessage/,
  )
})
