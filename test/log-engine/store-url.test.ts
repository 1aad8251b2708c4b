// The URL of `--store` selects the log or the shared store.
import t from 'tap'
import { parseStoreUrl } from '../../src/platform/store-from-text.ts'

const base = 'postgres://bank:secret@db-1,db-2/bank'

t.test('the driver gets every parameter except the mode and the schema', async t => {
  t.strictSame(parseStoreUrl(`${base}?mode=log`), { mode: 'log', options: { connectionString: base } })
  t.strictSame(parseStoreUrl(`${base}?sslmode=require&mode=log&schema=eu&port=1`), {
    mode: 'log',
    options: { connectionString: `${base}?sslmode=require&port=1`, schema: 'eu' },
  })
  for (const url of [base, `${base}?sslmode=require`])
    t.strictSame(parseStoreUrl(url), { mode: 'shared', options: { connectionString: url } })
})

t.test('a mistyped mode does not select the shared store', async t => {
  for (const query of [
    'mode=',
    'mode=Log',
    'Mode=log',
    'mode=log&mode=x',
    'schema=a?mode=log',
    'a=b;mode=log',
  ])
    t.throws(
      () => parseStoreUrl(`${base}?${query}`),
      { code: 'INVALID_CONFIGURATION', message: /\?mode=log/ },
      query,
    )
})
