// Real nodes with `config/users.ts`: switching users on, reloading the rules, and `dev`.
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { run } from '../../../src/cli/main.ts'
import { createNode } from '../../../src/index.ts'
import { withTestProvider } from '../../../src/testing/given-user.ts'
import { eventually } from '../../support/eventually.ts'
import { createFolder, createMemoryIo } from '../../support/memory-io.ts'
import { ann, application, issuer, rules } from './help-desk.ts'
import { recordLog } from './record-log.ts'
import { httpAt, provider } from './served-users.ts'

t.setTimeout(600_000)

const timeout = 180_000
const question = 'GET /v1/queries/desk/list?org=acme'
const asAnn = await provider.sign({ ...ann, exp: Math.ceil(Date.now() / 1000) + 3600 })

const usersFile = `import { defineUsers } from 'glyn-node'
import { may } from './_may.ts'
export default defineUsers({
  jwt: ${JSON.stringify({ issuer, audience: 'desk', jwks: { keys: [provider.jwk] } })},
  may,
})`
const mayFile = (...grants: readonly string[]): string =>
  `export const may = (user, allow) => [${grants.join(', ')}]`
const mayList = "allow.query('desk', 'list', { org: 'acme' })"
const mayRaw = "allow.query('desk', 'raw')"

async function createConfig(t: Test, files: Readonly<Record<string, string>>) {
  const folder = await createFolder(t)
  const config = join(folder, 'config')
  mkdirSync(config)
  const save = (name: string, text: string): void => writeFileSync(join(config, name), text)
  for (const [name, text] of Object.entries(files)) save(name, text)
  return { folder, config, save }
}

async function start(t: Test, options: object) {
  const { log, logged } = recordLog()
  const defaults = {
    topic: 'desk',
    partitions: 2,
    dataDirectory: null,
    configDirectory: null,
    http: { port: 0 },
  }
  const node = await createNode({ ...defaults, ...application, log, ...options })
  t.teardown(() => node.close())
  const http = httpAt(node.http)
  const statusOf = async (as = asAnn): Promise<number> => (await http.ask(question, { as })).status
  return { ...http, node, logged, statusOf, problems: async () => (await node.status()).problems.join('\n') }
}

t.test('without the setting, users.ts is never imported', { timeout }, async t => {
  const { folder, config, save } = await createConfig(t, {})
  const marker = join(folder, 'imported')
  save('users.ts', `import { writeFileSync } from 'node:fs'\nwriteFileSync(${JSON.stringify(marker)}, '')`)
  const off = await start(t, { configDirectory: config, http: { port: 0, token: 'master' } })
  t.same([(await off.ask(question, { as: 'master' })).status, existsSync(marker)], [200, false])
  const on = await start(t, { configDirectory: config, users: true })
  t.same([(await on.ask(question)).status, await on.statusOf(), existsSync(marker)], [401, 503, true])
  t.match(await on.problems(), /refuses every user.*no default export/)
})

t.test(
  'rules are reloaded, end the streams that they no longer allow, and fail closed',
  { timeout },
  async t => {
    const { config, save } = await createConfig(t, {})
    const { ask, follow, statusOf, problems, logged } = await start(t, {
      configDirectory: config,
      users: true,
    })
    const becomes = (status: number) =>
      eventually(async () => (await statusOf()) === status, `status ${status}`)
    t.same([(await ask(question)).status, await statusOf()], [401, 503])
    t.match(await problems(), /refuses every user.*users\.ts is missing/)
    t.match(logged.join('\n'), /^error users: every user is refused/m)

    save('users.ts', usersFile)
    await eventually(async () => /_may/.test(await problems()), 'the missing import is reported')
    save('_may.ts', mayFile(mayList, mayRaw, "allow.events('ticket', 'acme/1')"))
    await becomes(200)
    t.notMatch(await problems(), 'user')
    const watch = (name: string) =>
      follow(`GET /v1/watch/desk/${name}?parameters={"org":"acme"}`, { as: asAnn })
    const [withdrawn, kept] = [await watch('list'), await watch('raw')]
    const events = await follow('GET /v1/events?aggregateType=ticket&aggregateId=acme/1', { as: asAnn })

    save('_may.ts', mayFile(mayList.replace('acme', 'globex'), mayRaw))
    for (const stream of [withdrawn, events]) t.match(await stream.until('end'), '"code":"FORBIDDEN"')
    t.equal(await statusOf(), 403)

    save('_may.ts', 'export const may = (')
    t.match(
      await kept.until('end'),
      '"code":"UNAVAILABLE"',
      'the other watch has lasted until the rules broke',
    )
    t.match(await problems(), /refuses every user.*syntax error/)

    save('_may.ts', mayFile('user.missing.field'))
    await becomes(500)
    t.notMatch((await ask(question, { as: asAnn })).text, 'Cannot read')
    t.match(await problems(), /has refused a user.*may failed: Cannot read/)

    save('_may.ts', mayFile(mayList))
    await becomes(200)
    t.notMatch(await problems(), 'user')
    save('users.ts', usersFile.replace('"desk"', '"shop"'))
    await becomes(401)
    rmSync(join(config, 'users.ts'))
    await becomes(503)
  },
)

t.test('a test signs users in to a node of the library', { timeout }, async t => {
  const { users, signIn } = withTestProvider(rules)
  const { statusOf, ask } = await start(t, { users })
  t.same([await statusOf(await signIn(ann)), await statusOf(), (await ask(question)).status], [200, 401, 401])
  t.equal(await statusOf(await signIn(ann, { validForMs: -2000 })), 401)
  await t.rejects(start(t, { users: { may: () => [] } }), { code: 'INVALID_ARGUMENT', message: /jwt/ })
})

t.test('dev signs users in and prints a token, and start accepts neither', { timeout }, async t => {
  const { folder, save } = await createConfig(t, { 'users.ts': usersFile, '_may.ts': mayFile(mayList) })
  mkdirSync(join(folder, 'config/queries'))
  save('queries/desk.ts', "export default { name: 'desk', handle() {}, answer: { list: () => [] } }")
  async function running(
    line: string,
    work: (http: ReturnType<typeof httpAt>, token?: string) => Promise<void>,
  ) {
    const io = createMemoryIo(folder)
    const exited = run(`${line} --topic desk --partitions 2 --http 127.0.0.1:0 --json`.split(' '), io)
    try {
      await eventually(() => io.out().includes('\n'), io.err)
      const { http, token } = JSON.parse(io.out())
      await work(httpAt(http), token)
    } finally {
      io.signal('SIGTERM')
      await exited
    }
  }
  const signIn = { body: { subject: 'ann' } }
  let jwt = ''
  await running('dev --users', async ({ ask }, token) => {
    jwt = (await ask('POST /v1/dev/sign-in', signIn)).json.jwt
    t.same([(await ask(question, { as: jwt })).status, (await ask(question)).status], [200, 401])
    t.same((await ask('GET /v1/access', { as: token })).json.may, ['*'])
  })
  await running('dev --users', async ({ ask }) => {
    t.equal((await ask(question, { as: jwt })).status, 200, 'the JWT survives a restart')
  })
  save('glyn.yaml', 'users: true\n')
  await running('start', async ({ ask }, token) => {
    t.same([token, (await ask('POST /v1/dev/sign-in', signIn)).status], [undefined, 403])
    t.same(
      [(await ask(question, { as: jwt })).status, (await ask(question, { as: asAnn })).status],
      [401, 200],
    )
  })
})

t.test('visitors need no provider, and lose their streams with the grant', { timeout }, async t => {
  const file = (grants: string): string => `import { defineUsers } from 'glyn-node'
    export default defineUsers({ public: allow => [${grants}] })`
  const { config, save } = await createConfig(t, { 'users.ts': file(mayList) })
  const { node, problems } = await start(t, { configDirectory: config, users: true, web: { port: 0 } })
  const { ask, follow } = httpAt(node.web)
  t.same([(await ask(question)).status, (await ask(question, { as: asAnn })).status], [200, 401])
  t.equal(await problems(), '')
  const listed = await follow('GET /v1/watch/desk/list?parameters={"org":"acme"}')
  save('users.ts', file(mayRaw))
  t.match(await listed.until('end'), /event: failure.*"code":"UNAUTHORIZED"/s)
  const raw = await follow('GET /v1/watch/desk/raw')
  save('users.ts', file('hunter2'))
  t.match(await raw.until('end'), /event: failure.*"code":"UNAVAILABLE"/s)
  const refused = await ask('GET /v1/queries/desk/raw')
  t.same([refused.status, refused.text.includes('hunter2')], [503, false])
  t.match(await problems(), /public failed: .*hunter2/)
})
