// `check` cannot inspect the schemas of a zod whose private structure has changed.
import t from 'tap'
import { edited, runShop, shop, textsOf } from './shop.ts'

t.test('such a schema is a warning, and does not stop the release', async t => {
  const { check } = await runShop(t)
  const changed = "{ '~standard': z.object({})['~standard'], safeParse() {} }"
  const report = await check(edited(shop, ['aggregates', 'Expire: z', `Plan: ${changed}, Expire: z`]))
  t.equal(report.code, 0)
  t.strictSame(textsOf(report, 'warning'), [
    'aggregate order: this version of zod cannot be checked for types that JSON lacks, such as z.date()',
  ])
})
