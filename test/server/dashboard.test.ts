// The page for people: what the server sends, and that it is current. What it does in a browser: test/edge/page.edge.ts.
import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { request } from 'undici'
import { silentLog } from '../../src/core/log.ts'
import { createControlServer } from '../../src/server/control-server.ts'
import { buildPage } from '../../tools/build-page.ts'
import { startMemoryNode } from '../support/memory-node.ts'
import { root } from '../support/snippets.ts'

async function serve(t: Test, token?: string): Promise<string> {
  const tcp = { host: '127.0.0.1', port: 0, ...(token === undefined ? {} : { token }) }
  const server = await createControlServer({ node: await startMemoryNode(t), tcp, log: silentLog })
  t.teardown(() => server.close())
  return server.url ?? ''
}

/** What stands in the page between the tags. */
const partOf = (html: string, tag: 'script' | 'style'): string =>
  new RegExp(`<${tag}[^>]*>(.*)</${tag}>`, 's').exec(html)?.[1] ?? ''

t.test('the page is whole in itself, and the browser runs nothing that is not part of it', async t => {
  const { statusCode, headers, body } = await request(`${await serve(t)}/`)
  t.equal(statusCode, 200)
  t.equal(headers['content-type'], 'text/html; charset=utf-8')
  const html = await body.text()
  const policy = String(headers['content-security-policy'])
  t.match(policy, /^default-src 'none'; .*require-trusted-types-for 'script'; trusted-types 'none'$/)
  t.notMatch(policy, /unsafe/)
  for (const tag of ['script', 'style'] as const) {
    const hash = createHash('sha256').update(partOf(html, tag)).digest('base64')
    t.match(policy, `${tag}-src 'sha256-${hash}'`)
  }
  t.notMatch(html, /\ssrc=|url\((?!#)|@import|\sstyle=|\son\w+=/, 'all of this would be refused')
})

t.test('it comes without the token, and what it shows does not', async t => {
  const url = await serve(t, 'secret')
  t.equal((await request(`${url}/?from=bookmark`)).statusCode, 200)
  t.equal((await request(`${url}/v1/cluster`)).statusCode, 401)
})

t.test('it asks routes that are there', async t => {
  const url = await serve(t)
  const script = partOf(await (await request(url)).body.text(), 'script')
  const { paths } = (await (await request(`${url}/openapi.json`)).body.json()) as { readonly paths: object }
  const asked = [...script.matchAll(/"(v1\/[\w/]+)[?"]/g)].map(([, path]) => `/${path}`)
  t.ok(asked.includes('/v1/cluster'))
  for (const path of asked) t.ok(path in paths, path)
})

t.test('the page that is kept in git is made of its sources', async t => {
  const kept = readFileSync(join(root, 'src/server/dashboard/dashboard.html'), 'utf8')
  t.ok(kept === (await buildPage()), 'npm run page makes it anew')
})
