// What `glyn-node/client` adds to the bundle of a page.
import { readFileSync } from 'node:fs'
import { gzipSync } from 'node:zlib'
import { build } from 'esbuild'
import t from 'tap'
import { buildClient, forBrowsers } from '../../tools/build-client.ts'

const gzippedBytesMax = 17_000

t.test('the client has about 16 KB gzipped, and uses no package and nothing of Node.js', async t => {
  const { code, inputs } = await buildClient()
  const bytes = gzipSync(code).length
  t.ok(bytes > 1000 && bytes < gzippedBytesMax, `it has ${bytes} bytes`)
  t.strictSame(
    inputs.filter(path => !/^src\/(api|client|core|time)\//.test(path)),
    [],
  )
  t.notMatch(code, /\b(Buffer|setImmediate|require)\b|\bprocess\.\w/)
})

t.test(
  'the client and the dashboard use no built-ins that Node.js 26 has, but many browsers lack',
  async t => {
    const dashboard = readFileSync(
      new URL('../../src/server/dashboard/dashboard.html', import.meta.url),
      'utf8',
    )
    for (const code of [(await buildClient()).code, dashboard])
      t.equal(/getOrInsert|RegExp\.escape|Error\.isError/.exec(code)?.[0], undefined)
  },
)

t.test('importing the types of definitions brings none of their code into a bundle', async t => {
  const contents = `
    import { aggregateNamed, createClient, queryNamed } from 'glyn-node/client'
    import type account from './config/aggregates/bank-account.ts'
    import type balance from './config/queries/balance.ts'
    const client = createClient({ url: location.origin })
    await client.loadAggregate(aggregateNamed<typeof account>('bank_account'), 'a')
    await client.query(queryNamed<typeof balance>('balance'), 'all', {})`
  const { metafile } = await build({
    ...forBrowsers,
    stdin: { contents, loader: 'ts', resolveDir: forBrowsers.absWorkingDir },
  })
  const inputs = Object.keys(metafile.inputs)
  t.ok(inputs.includes('src/client/fetch/create-client.ts'))
  t.strictSame(
    inputs.filter(path => !/^src\/(api|client|core|time)\//.test(path)),
    ['<stdin>'],
  )
})
