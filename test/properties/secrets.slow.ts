// A secret that is pasted into a setting without escapes either works or gets the right advice, and no output contains a part of it.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { createServer as createHttpServer } from 'node:http'
import { createServer, type Server } from 'node:net'
import { join } from 'node:path'
import { inspect } from 'node:util'
import * as fc from 'fast-check'
import t from 'tap'
import { isArchiveLocation } from '../../src/api/history/archive-location.ts'
import { silentLog } from '../../src/core/log.ts'
import { withoutLogin } from '../../src/core/text/without-secrets.ts'
import { openObjectStore } from '../../src/features/archive/locations/open-object-store.ts'
import { openKeyDatabase } from '../../src/features/erasure/index.ts'
import { connect } from '../../src/index.ts'
import { createPostgresLogStore } from '../../src/log-engine/postgres/postgres-log-store.ts'
import { parseContactAddress } from '../../src/mesh/listen-address.ts'
import { nodeFlags } from '../../src/options/node-settings.ts'
import { connectionValues } from '../../src/options/text-values.ts'
import { readTlsFiles } from '../../src/server/tls-files.ts'
import { checkPostgresOptions } from '../../src/store/postgres/postgres-options.ts'
import { directoryOf } from '../support/directory-of.ts'
import { runCli } from '../support/memory-io.ts'
import { property } from './property.ts'

const words = ['Kq7z', 'Wv3x', 'Tm5y', 'Rb8n', 'Hd2c']
const marks = [...'@@//??#:%&=+,;.\\ "\'[]{}$*!é', '%2F', '%e9', ': ', ' #', '://', `$\{A}`]
/** Words that no message has, with one or two special characters before each. */
const secrets = fc
  .array(fc.array(fc.constantFrom(...marks), { minLength: 1, maxLength: 2 }), { minLength: 1, maxLength: 4 })
  .map(gaps => words[4] + gaps.map((gap, index) => gap.join('') + words[index]).join(''))
const examples = ['Kq7z?Wv3x', 'Kq7z@Wv3x/Tm5y', 'Kq7z@Wv3x.Tm5y?Rb8n=Hd2c', '1/Wv3x', '/Wv3x', 'Kq7z%e9Wv3x']

const cwd = directoryOf(t)
const warnings = t.capture(process, 'emitWarning')

function assertHidden(output: unknown): string {
  const text = typeof output === 'string' ? output : inspect(output, { depth: 8 })
  assert.doesNotMatch(text + inspect(warnings.args(), { depth: 8 }), new RegExp(words.join('|'), 'i'))
  return text
}

async function cli(argv: readonly string[], env: Record<string, string> = {}): Promise<string> {
  const { out, err } = await runCli(cwd, argv, { env })
  return assertHidden(out + err)
}

const failureOf = (action: () => unknown): Promise<string> =>
  Promise.try(action).then(() => assert.fail('it has succeeded'), assertHidden)

async function listen(server: Server): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => server.close())
  return `127.0.0.1:${server.address().port}`
}

/** Asks for the password as PostgreSQL does. After the right one, it reports that the database is missing. */
let password = ''
const database = await listen(
  createServer(socket => {
    const message = (type: string, body: string): Buffer =>
      Buffer.from([type.charCodeAt(0), 0, 0, 0, body.length + 4, ...Buffer.from(body)])
    socket.on('error', () => socket.destroy())
    socket.once('data', () => {
      socket.write(message('R', '\0\0\0\x03'))
      socket.once('data', reply => {
        const code = reply.subarray(5, -1).toString() === password ? '3D000' : '28P01'
        socket.end(message('E', `SFATAL\0C${code}\0Mrefused\0\0`))
      })
    })
  }),
)
const loggedIn = /the database does not exist/
const loggedInOrAdvised = /the database does not exist|special characters of user and password as %XX/

/** Fails before a misread URL could reach anything but this test's server. */
function checkServerOf(connectionString: string): string {
  let location = `postgres://${database}/`
  try {
    location = checkPostgresOptions({ connectionString }).location
  } catch (error) {
    assert.equal(error.code, 'INVALID_CONFIGURATION')
  }
  assert.ok(location.startsWith(`postgres://${database}/`), location)
  return connectionString
}

const usesOfUrl = {
  GLYN_STORE: (url: string) => cli(['store', 'status', '--json'], { GLYN_STORE: url }),
  'backup --from-shared-store': (url: string) =>
    cli(['backup', 'moved.backup', '--topic', 'bank', '--from-shared-store', url]),
  'keys-store': (url: string) =>
    failureOf(async () => {
      const keys = await openKeyDatabase(url)
      await keys.owner().finally(() => keys.close())
    }),
  'postgresLog()': (connectionString: string) =>
    failureOf(async () => {
      const store = createPostgresLogStore(checkPostgresOptions({ connectionString }), silentLog)
      await store.cluster().finally(() => store.close())
    }),
}

for (const [name, use] of Object.entries(usesOfUrl)) {
  const check = async (secret: string): Promise<void> => {
    password = secret
    for (const urlWith of [
      (text: string) => `postgres://bank:${text}@${database}/bank?mode=log`,
      (text: string) => `postgres://bank@${database}/bank?mode=log&password=${text}`,
    ]) {
      assert.match(await use(checkServerOf(urlWith(secret))), loggedInOrAdvised)
      assert.match(await use(checkServerOf(urlWith(encodeURIComponent(secret)))), loggedIn)
    }
  }
  property(t, `the database password in ${name}`, secrets, check, { runs: 15, examples })
}

property(
  t,
  'no part of a password is taken for a host, a database or a mode',
  fc.tuple(secrets, fc.constantFrom('', '/bank', '/bank?sslmode=require', '?host=127.0.0.1')),
  ([secret, rest]) => void checkServerOf(`postgres://bank:${secret}@${database}${rest}`),
  { runs: 2000 },
)

property(
  t,
  'a URL without a port and a database shows no part of its password',
  secrets,
  async secret => {
    const connectionString = `postgres://bank:${secret}@db`
    assertHidden(
      await Promise.try(() => checkPostgresOptions({ connectionString }).location).catch(error => error),
    )
  },
  { runs: 1000, examples },
)

t.test('a password that reads like a host and a database gets the advice to escape it', async t => {
  // The part that passes for the host is this test's server.
  for (const use of Object.values(usesOfUrl))
    for (const hosts of [database, `${database},${database}`]) {
      password = 'Kq7z'
      const output = await use(`postgres://bank:Kq7z@${hosts}/Wv3x@db?mode=log`)
      t.match(output, 'special characters of user and password as %XX')
      t.notMatch(output, database)
    }
})

t.test('an @ that belongs to a name or a parameter still works', async t => {
  for (const [connectionString, location] of [
    ['postgres://bank@corp:a@b@db/bank', 'postgres://db:5432/bank'],
    ['postgres://bank:a@db.example/bank@eu', 'postgres://db.example:5432/bank@eu'],
    ['postgres://bank:a@db/bank@eu', 'postgres://db:5432/bank@eu'],
    ['postgres://bank:a@db/bank?application_name=me@host:1', 'postgres://db:5432/bank'],
    ['postgres://bank:a@db:7/bank?owner=me@host', 'postgres://db:7/bank'],
  ])
    t.match(location, `//${checkPostgresOptions({ connectionString }).hosts[0]?.name}/`)
  t.equal(withoutLogin('http://gateway:8080/me@corp'), 'http://gateway:8080/me@corp')
})

/** These URLs allow no login, or have the wrong scheme. */
const refusedSettings = (secret: string): [key: string, value: string][] => [
  ['store', `mysql://bank:${secret}@${database}/bank`],
  ['store', `host=127.0.0.1 password=${secret}`],
  ['keys-store', `mysql://${database}/bank?password=${secret}`],
  ['archive', `s3://key:${secret}@bucket/prefix?endpoint=http://${database}`],
  ['archive', `s3://bucket?endpoint=http://${database}&secretAccessKey=${secret}`],
  ['keys-to', `s3://bucket?endpoint=http://key:${secret}@${database}`],
  ['bootstrap', `ws://bank:${secret}@${database}`],
  ['listen', `ws://bank:${secret}@127.0.0.1:0`],
  ['announce', `wss://bank:${secret}@${database}`],
  ['web-trusted-proxy', `http://bank:${secret}@${database}`],
  ['secret-file', `/key/swarm/psk/1.0.0/\n/base16/\n${secret}`],
  ['http-key', `-----BEGIN PRIVATE KEY-----\n${secret}\n-----END PRIVATE KEY-----`],
]

property(
  t,
  'a setting that is refused shows what is allowed',
  secrets,
  async secret => {
    for (const [key, value] of refusedSettings(secret)) {
      if (value.startsWith('s3:')) {
        assert.ok(!isArchiveLocation(value), value)
        assert.match(await failureOf(() => openObjectStore(value)), /allowed: /)
      }
      if (key === 'bootstrap') {
        assert.match(await failureOf(() => parseContactAddress(value)), /without a query or credentials/)
      }
      // Without a topic, no node starts.
      const output = await cli(['start', '--json', `--${key}=${value}`])
      assert.match(output, new RegExp(`${key} is .*allowed: `))
    }
    assert.match(await cli(['start', `--stor=postgres://bank:${secret}@db/bank`]), /unknown option/)
  },
  { runs: 10, examples },
)

property(
  t,
  'a mistake in glyn.yaml shows no secret of the file',
  secrets,
  async secret => {
    const config = join(cwd, 'with-yaml')
    mkdirSync(config, { recursive: true })
    const url = `postgres://bank:${secret}@${database}/bank?mode=log`
    const lines = [
      `store: ${url}\n  role: [`,
      `store: "${url}`,
      `stroe: '${url}'`,
      `httpToken: ${secret}`,
      url,
    ]
    for (const line of lines) {
      writeFileSync(join(config, 'glyn.yaml'), `${line}\n`)
      assert.match(await cli(['start', '--json', '--config', config]), /\(from [^)]*glyn\.yaml\); allowed/)
    }
  },
  {
    runs: 20,
    examples: [
      ...examples,
      'Kq7z\\UWv3xTm5y',
      'Kq7z #Wv3x',
      'Kq7z@Wv3x #Tm5y',
      'Kq7z: Wv3x',
      '*Kq7z',
      '!Kq7z Wv3x',
    ],
  },
)

/** For each setting that names a file with a secret, a command that reads it. */
const start = 'start --topic t --store memory --partitions 1 --listen 127.0.0.1:0'
const fileSettings = {
  'secret-file': start,
  'next-secret-file': start,
  'http-token-file': start,
  'http-key': `${start} --http 127.0.0.1:0 --http-cert some.crt`,
  'web-key': `${start} --web 127.0.0.1:0 --web-cert some.crt`,
  'client-key': `status --url https://${database} --client-cert some.crt`,
}

property(
  t,
  'a secret that is pasted in place of the path of its file is not shown',
  secrets,
  async secret => {
    writeFileSync(join(cwd, 'some.crt'), '')
    for (const [key, command] of Object.entries(fileSettings))
      assert.match(
        await cli([...command.split(' '), `--${key}=${secret}`]),
        new RegExp(`${key} .*not its content`),
      )
    const files = { cert: join(cwd, 'some.crt'), key: secret }
    assert.match(await failureOf(() => readTlsFiles(files)), /not its content/)
  },
  { runs: 4, examples: ['Kq7z', `Kq7z$\{Wv3x}`, '/Kq7z+Wv3x=', 'Kq7z.Wv3x'.repeat(40)] },
)

property(
  t,
  'the secrets in the variables of PostgreSQL',
  secrets,
  async secret => {
    const { env } = process
    password = secret
    process.env = { ...env, PGPASSWORD: secret, PGSSLKEY: secret }
    try {
      const open = usesOfUrl['postgresLog()']
      assert.match(await open(`postgres://bank@${database}/bank`), loggedIn)
      assert.match(await open(`postgres://bank@${database}/bank?sslmode=verify-full`), /SSL/)
    } finally {
      process.env = env
    }
  },
  { runs: 3 },
)

t.test('every setting that can take a secret is tried here', async t => {
  const tried = [...Object.keys(fileSettings), ...refusedSettings('').map(([key]) => key), 'url', 'peer']
  const usages = [...nodeFlags.map(({ usage }) => usage.slice(2)), ...Object.keys(connectionValues)]
  const names = usages.filter(usage => /secret|token|key|passw|store|^url|peer|location|address/.test(usage))
  t.same(
    names.map(usage => usage.split(' ')[0]).filter(name => !tried.includes(name)),
    [],
  )
})

const proxy = await listen(
  createHttpServer((_request, response) => response.writeHead(404, { connection: 'close' }).end()),
)

property(
  t,
  'a command shows neither its access token, nor the login in its URL, nor a malformed cluster secret',
  secrets,
  async secret => {
    const reachedOrAdvised = /answered with HTTP 404|allowed: /
    assert.match(
      await cli(['status', '--url', `http://${proxy}`], { GLYN_HTTP_TOKEN: secret }),
      reachedOrAdvised,
    )
    writeFileSync(join(cwd, 'secret'), secret)
    assert.match(
      await cli(['status', '--url', `http://${proxy}`, '--http-token-file', 'secret']),
      reachedOrAdvised,
    )
    assert.match(
      await cli(['state', 'a', 'b', '--peer', proxy, '--secret-file', 'secret']),
      /not a cluster secret/,
    )

    assert.match(await cli(['state', 'a', 'b', '--peer', `ws://bank:${secret}@${proxy}`]), /allowed: /)

    const url = `http://bank:${secret}@${proxy}`
    assert.equal(await Promise.try(() => withoutLogin(url)).catch(() => `http://${proxy}`), `http://${proxy}`)
    assert.match(await cli(['status', '--url', url]), reachedOrAdvised)
    assert.match(await cli(['status'], { GLYN_URL: url }), reachedOrAdvised)
    for (const target of [url, url.replace('http', 'htp'), [url, 'nonsense/'], url.replace('http', 'ws')])
      await failureOf(() => connect(target, { timeoutMs: 50 }))
  },
  { runs: 15, examples },
)
