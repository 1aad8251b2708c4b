// `doctor` checks the static folder and the certificate of the public listener.
import { X509Certificate } from 'node:crypto'
import { mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { checkWeb } from '../../src/offline/doctor/doctor-web.ts'
import { runCli } from '../support/memory-io.ts'

const file = (name: string) => join(import.meta.dirname, '../server/certificates', name)
const page = { 'index.html': 'page' }

async function doctor(folder: string, ...flags: string[]) {
  mkdirSync(join(folder, 'data'), { recursive: true, mode: 0o700 })
  const { code, out } = await runCli(folder, ['doctor', '--json', ...flags])
  const checks = JSON.parse(out).checks.filter(({ name }) => /^(static folder|certificate)$/.test(name))
  return { code, checks }
}

t.test('the static folder comes from the settings or from a flag', async t => {
  const folder = t.testdir({
    config: { 'glyn.yaml': 'webStatic: dist\n' },
    dist: { ...page, _headers: '/*\n  X-A: 1' },
    wrong: { _headers: '/*\n  X-A 1' },
  })
  t.match(await doctor(folder), {
    code: 0,
    checks: [{ state: 'ok', text: /dist, with index.html and _headers$/ }],
  })
  t.match(await doctor(folder, '--web-static', 'wrong'), {
    code: 0,
    checks: [
      { state: 'warning', text: '_headers:2 is ignored' },
      { state: 'warning', text: 'has no index.html' },
    ],
  })
  for (const [flags, text] of [
    [['missing'], 'Build the page first'],
    [['.'], 'holds the config directory'],
    [['dist', '--web-cert', 'cert.pem', '--web-key', 'dist/key.pem'], 'holds the file of --web-key'],
  ]) {
    const { code, checks } = await doctor(folder, '--web-static', ...flags)
    t.match([code, checks[0]], [1, { state: 'failed', text }], text)
  }
})

t.test('without those settings, nothing is checked', async t => {
  t.same(await doctor(t.testdir({ config: {} })), { code: 0, checks: [] })
})

t.test('the certificate must be valid, and fit its key', async t => {
  const folder = t.testdir({ config: {} })
  const check = (cert: string, key = cert) =>
    doctor(folder, '--web-cert', file(`${cert}.crt`), '--web-key', file(`${key}.key`))
  t.match(await check('server'), {
    code: 0,
    checks: [{ state: 'ok', text: /^valid for .*localhost.* until / }],
  })
  t.match(await check('expired'), { code: 1, checks: [{ state: 'failed', text: 'expired at' }] })
  t.match(await check('billing'), { code: 0, checks: [{ state: 'warning', text: 'no subjectAltName' }] })
  t.match(await check('server', 'stranger'), {
    code: 1,
    checks: [{ text: 'are not a certificate and its private key' }],
  })
  t.match(await doctor(folder, '--web-cert', file('server.crt')), {
    checks: [{ state: 'skipped', text: 'web-key is not set' }],
  })

  const { validFromDate, validToDate } = new X509Certificate(readFileSync(file('server.crt')))
  let nowMs = validToDate.getTime() - 86_400_000
  t.capture(Date, 'now', () => nowMs)
  const options = { web: { tls: { cert: file('server.crt'), key: file('server.key') } } }
  t.match(await checkWeb(options, false), [{ state: 'warning', text: 'expires at' }])
  nowMs = validFromDate.getTime() - 1000
  t.match(await checkWeb(options, false), [{ state: 'warning', text: 'not valid before' }])
})

t.test('beside a running node, which may have other flags, a refusal is a warning', async t => {
  const files = { folder: join(t.testdir(), 'missing'), privatePaths: {} }
  t.match(await checkWeb({ web: { files } }, true), [{ state: 'warning' }])
})

t.test('joined values that contradict each other get a warning', async t => {
  const cache = (value: string) => `Cache-Control: ${value}`
  const [deny, allow] = ['X-Frame-Options: DENY', 'X-Frame-Options: SAMEORIGIN']
  for (const [lines, path] of [
    [['/*.js', cache('max-age=60'), '/settings.js', cache('max-age=0')], '/settings.js'],
    [['/assets/*', cache('immutable'), '/*.html', cache('no-cache')], '/assets/*.html'],
    [['/*', cache('private'), '/*', cache('Public')], '/*'],
    [['/:language/embed', allow, '/en/*', deny], '/en/embed'],
    [['/*', cache('public'), '/a', cache('max-age=60')]],
    [['/*', deny, '/a', '! X-Frame-Options', allow]],
    [['/*', deny, '/a', deny]],
    [['/*.js', deny, '/*.css', allow]],
    [['/', deny, '/index.html', allow]],
    [['/*', 'X-Robots-Tag: noindex', '/a', 'X-Robots-Tag: nofollow']],
  ])
    await t.test(lines.join(' '), async t => {
      const folder = t.testdir({ config: {}, dist: { ...page, _headers: lines.join('\n') } })
      const warning = { state: 'warning', text: `_headers:4 contradicts line 2: ${path} gets both` }
      t.match(await doctor(folder, '--web-static', 'dist'), {
        code: 0,
        checks: [path ? warning : { state: 'ok' }],
      })
    })
})
