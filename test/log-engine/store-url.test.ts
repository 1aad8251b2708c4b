// The URL of `--store` always means the log.
import t from 'tap'
import { parseStoreUrl } from '../../src/platform/open-store.ts'

const base = 'postgres://bank:secret@db.example/bank'

t.test(
  'the driver gets every parameter except the schema, and the mode that earlier releases need',
  async t => {
    for (const url of [base, `${base}?mode=log`]) t.strictSame(parseStoreUrl(url), { connectionString: base })
    t.strictSame(parseStoreUrl(`${base}?sslmode=require&mode=log&schema=eu&port=1`), {
      connectionString: `${base}?sslmode=require&port=1`,
      schema: 'eu',
    })
  },
)

t.test('another mode is refused', async t => {
  for (const query of ['mode=', 'mode=shared', 'mode=log&mode=x'])
    t.throws(
      () => parseStoreUrl(`${base}?${query}`),
      { code: 'INVALID_CONFIGURATION', message: /Remove that/ },
      query,
    )
})
