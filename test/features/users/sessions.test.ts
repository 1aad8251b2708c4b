// The life of a session, from the verification of its JWT to a change of the keys or of the rules.
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import {
  createLocalIssuer,
  findRules,
  keyTimes,
  loadUsers,
  startUsers,
  userRulesCheck,
} from '../../../src/features/users/index.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'
import { eventually } from '../../support/eventually.ts'
import { createFolder } from '../../support/memory-io.ts'
import { recordLog } from './record-log.ts'

const issuer = createLocalIssuer('shop', 'seed')

/** The provider is a function, and every tenant exists. */
function start(t, { may = () => [], jwt, ...needs } = {}) {
  const clock = createManualClock()
  const { log, logged } = recordLog()
  const closed = new AbortController()
  t.teardown(() => closed.abort())
  const provider = { respond: async () => issuer.jwt.jwks.keys }
  const fetch = t.captureFn(() => provider.respond())
  const load = t.captureFn(async () => ({ state: {}, sequence: 1 }))
  const definition = { jwt: { ...issuer.jwt, jwks: undefined, ...jwt }, may }
  const { api, health } = startUsers(
    {
      clock,
      log,
      loaded: { type: 'loaded', definition, parts: [] },
      tenants: { load, definitionOf() {}, onForgotten() {} },
      directory: null,
      closed: closed.signal,
      ...needs,
    },
    fetch,
  )
  const sign = async ({ by = issuer, ...fields } = {}) =>
    (await by.sign({ subject: 'ann', validForMs: 7 * 86_400_000, ...fields }, clock.wallTime())).jwt
  const signIn = async fields => await api.sessionOf(await sign(fields))
  return { api, health, clock, logged, closed, provider, fetch, load, sign, signIn }
}

t.test('the refusal of a JWT has a reason, and follows a fetch only if a key could help', async t => {
  for (const [fields, jwt, message, fetches] of [
    [{ by: createLocalIssuer('other', '') }, {}, /its issuer \(iss\) is "other"/, 0],
    [{}, { algorithms: ['ES256'] }, /its algorithm is not allowed; allowed: ES256/, 0],
    [{}, { audience: 'other' }, /is not the configured audience/, 1],
    [{ subject: 7 }, {}, /its subject \(sub\) is not a string/, 1],
    [{ validForMs: -60_000 }, {}, /has expired/, 1],
    [{ by: createLocalIssuer('shop', 'other') }, {}, /no key of its issuer matches/, 1],
  ]) {
    const { signIn, fetch } = start(t, { jwt })
    await t.rejects(signIn(fields), { code: 'UNAUTHORIZED', message })
    t.equal(fetch.calls.length, fetches, String(message))
  }
})

t.test('a JWT without a key id is tried with each key, and each key is imported once', async t => {
  const { provider, signIn } = start(t)
  const others = [{ kty: 'RSA' }, ...createLocalIssuer('shop', 'other').jwt.jwks.keys]
  provider.respond = async () => [...others, { ...issuer.jwt.jwks.keys[0], kid: 'last' }]
  t.equal((await signIn()).subject, 'ann')
  const imports = t.capture(crypto.subtle, 'importKey', crypto.subtle.importKey)
  t.equal((await signIn({ subject: 'bob' })).subject, 'bob')
  t.equal(imports().length, 0)
})

t.test('an open session ends with its key, but an outage does not sign its user out', async t => {
  for (const [respond, error] of [
    [async () => [], { code: 'UNAUTHORIZED', message: /has withdrawn its key/ }],
    [() => Promise.reject(new Error('down')), { code: 'UNAVAILABLE', message: /no longer cached/ }],
  ]) {
    const { clock, provider, signIn } = start(t)
    const session = await signIn()
    t.equal(session.current().user.subject, 'ann')
    provider.respond = respond
    await clock.advance(keyTimes.refreshMs)
    clock.now = () => keyTimes.cachedMsMax
    t.throws(() => session.current(), error)
  }
})

t.test('a grant without a condition needs no state', async t => {
  const { signIn, load } = start(t, {
    may: (_user, allow) => [allow.load('org', 'public'), allow.load('org', allow.idsWhere('org', Boolean))],
  })
  const session = await signIn()
  for (const id of ['public', 'acme'])
    t.same(await session.rightsFor({ verb: 'load', about: { type: 'org', id } }), [
      { verb: 'load', patterns: [['org'], [id]] },
    ])
  t.same(load.args(), [[{ type: 'org', id: 'acme' }]])
})

t.test('without conditional grants, a call is refused synchronously', async t => {
  const session = await start(t).signIn()
  t.strictSame(session.rightsFor({ verb: 'load', about: { type: 'org', id: 'acme' } }), [])
})

t.test('a refusal by the rules is cached with the session', async t => {
  const may = t.captureFn(() => 'nothing')
  const { api, sign } = start(t, { may })
  const jwt = await sign()
  await api.sessionOf(jwt)
  t.throws(() => api.sessionOf(jwt).current(), { code: 'PLUGIN_FAILED' })
  t.equal(may.calls.length, 1)
})

t.test('the size of a session in the cache counts its permissions', async t => {
  const { signIn } = start(t, { may: (_user, allow) => [allow.execute('org', 'acme', ['A', 'B', 'C'])] })
  t.equal((await signIn()).size, 3)
})

t.test('a closed node fetches no keys', async t => {
  const { clock, closed, fetch, signIn } = start(t)
  await signIn()
  closed.abort()
  await clock.advance(2 * keyTimes.refreshMs)
  t.equal(fetch.calls.length, 1)
})

const usersFile = (jwt = issuer.jwt) => `import { id } from './_id.mjs'
export default { jwt: ${JSON.stringify(jwt)}, may: (_user, allow) => [allow.load('org', id)] }`

async function createConfig(t) {
  const directory = await createFolder(t)
  const save = (name, text) => writeFileSync(join(directory, name), text)
  save('users.mjs', usersFile())
  save('_id.mjs', "export const id = 'acme'")
  return { directory, save }
}

/** The watcher's timers fire only in `scan`. It starts a timer only after its previous scan has ended. */
async function startWatching(t) {
  const { directory, save } = await createConfig(t)
  const timers = new Set()
  function after(_ms, action) {
    timers.add(action)
    return () => timers.delete(action)
  }
  const loaded = await loadUsers({ users: true, configDirectory: directory })
  const users = start(t, { directory, loaded, clock: { ...createManualClock(), after } })
  const untilIdle = () =>
    eventually(() => {
      save('.touched', '')
      return timers.size > 0
    }, 'the next scan is due')
  /** A change is reported when two scans have found it. */
  async function scan() {
    for (let n = 0; n < 2; n += 1) {
      for (const action of [...timers]) if (timers.delete(action)) action()
      await untilIdle()
    }
  }
  await untilIdle()
  return { ...users, directory, save, scan, timers }
}

t.test('an open session follows the file and its imports, and other files cause no reload', async t => {
  const { directory, save, scan, timers, signIn, logged, closed } = await startWatching(t)
  const session = await signIn()
  const grantedId = () => session.current().rights[0].patterns[1][0]
  save('other.mjs', '')
  await scan()
  t.same([grantedId(), logged], ['acme', []])

  save('_id.mjs', "export const id = 'globex'")
  await scan()
  t.equal(grantedId(), 'globex')

  save('users.js', '')
  await scan()
  t.throws(grantedId, /both exist; keep one/)
  rmSync(join(directory, 'users.js'))
  await scan()
  t.equal(grantedId(), 'globex')

  save('users.mjs', usersFile({ ...issuer.jwt, audience: 'other' }))
  await scan()
  t.throws(grantedId, { code: 'UNAVAILABLE', message: /Repeat the request/ })
  await t.rejects(signIn(), /is not the configured audience/)
  closed.abort()
  t.equal(timers.size, 0)
})

t.test('a file that has failed is run again when the same content returns', async t => {
  const { directory, save, scan, health } = await startWatching(t)
  const reading =
    "import fs from 'node:fs'\nexport const id = fs.readFileSync(import.meta.dirname + '/.id', 'utf8')"
  save('_id.mjs', reading)
  await scan()
  t.match(health().fileProblem, /ENOENT/)
  rmSync(join(directory, 'users.mjs'))
  await scan()
  t.match(health().fileProblem, /users\.ts is missing/)
  save('.id', 'acme')
  save('users.mjs', usersFile())
  await scan()
  t.equal(health().fileProblem, null)
})

t.test('rules that lack descriptors are retried with backoff, although no file changes', async t => {
  const { directory, save } = await createConfig(t)
  const machine = { isFull: true, loads: 0 }
  globalThis.machineOfRules = machine
  t.teardown(() => delete globalThis.machineOfRules)
  save(
    '_id.mjs',
    `machineOfRules.loads += 1
    if (machineOfRules.isFull) throw Object.assign(new Error('EMFILE'), { code: 'EMFILE', syscall: 'open' })
    export const id = 'globex'`,
  )
  const loaded = await loadUsers({ users: true, configDirectory: directory })
  const { clock, health, signIn } = start(t, { directory, loaded })
  const until = claim => eventually(() => clock.advance(5000).then(claim), String(claim))
  await until(() => machine.loads >= 11)
  t.ok(clock.now() >= 511_000, 'nine delays have doubled, starting at one second')
  await t.rejects(signIn(), { code: 'UNAVAILABLE' })
  t.match(userRulesCheck.find({ self: 'a', users: health() }), [
    { fault: 'descriptors', todo: /^raise the limit of open files/ },
  ])
  machine.isFull = false
  await until(() => health().fileProblem === null)
  t.equal((await signIn()).current().rights[0].patterns[1][0], 'globex')
})

t.test('the file is loaded only on request, and is recognised by its import of defineUsers', async t => {
  const { directory, save } = await createConfig(t)
  t.equal(await loadUsers({ configDirectory: directory }), undefined)
  t.match(await loadUsers({ users: true, configDirectory: null }), { problem: /no config directory/ })
  t.strictSame([await findRules(null), await findRules(directory)], [undefined, undefined])
  save('users.mjs', "import { defineUsers } from 'glyn-node'")
  t.equal(await findRules(directory), join(directory, 'users.mjs'))
})
