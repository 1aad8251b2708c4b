// The stores of the React hooks on a bad network. model.system.ts combines these faults at random.
import { randomUUID } from 'node:crypto'
import t from 'tap'
import { createClient } from '../../../src/client/fetch/index.ts'
import { queuedMax } from '../../../src/client/react/command-queue.ts'
import { retriesMax } from '../../../src/client/react/command-store.ts'
import { add, startUsersNode } from '../users-node.ts'
import { bundlePage, openPage } from './virtual-page.ts'

const { node, url, signIn } = await startUsersNode(t, { requestsPerSecond: 100_000, burst: 100_000 })
const bundle = await bundlePage()
const online = () => ({})
const offline = () => ({ lose: 'request' })
const losingResponses = () => ({ lose: 'response', delayMs: 2400 })

async function open(options = {}) {
  const org = randomUUID()
  const [ann, bob] = await Promise.all(
    ['ann', 'bob'].map(sub => signIn({ sub, org }, { validForMs: 300_000 })),
  )
  const auth = { ann, bob, jwt: () => ann }
  const page = openPage(bundle, { url, jwt: () => auth.jwt(), ...options })
  const id = `${org}/a`
  const stored = async (of = id) => (await node.loadEvents('counter', of)).map(({ data }) => data.by)
  /** Makes calls whose responses are all lost. */
  async function lose(...calls) {
    page.faultOf = losingResponses
    await page.until(Promise.all(calls))
    page.faultOf = online
  }
  return { page, auth, org, id, hook: page.useCommand(id), stored, lose }
}

t.test('edits of two hooks survive an outage in order, each with a deadline of its own', async t => {
  const { page, id, hook, stored } = await open()
  const hooks = [hook, page.useCommand(id)]
  page.faultOf = offline
  const edits = [1, 2, 3, 4, 5, 6, 7, 8]
  const command = add()
  const sending = edits.map(by => {
    command.data.by = by
    return hooks[by % 2].send(command)
  })
  await page.advance(2000)
  page.faultOf = () => ({ delayMs: 2000 })
  await page.until(Promise.all(sending))
  t.same(await stored(), edits)
})

t.test('the queue waits neither for answers nor for other aggregates, and execute passes it', async t => {
  const { page, org, id, hook, stored } = await open()
  page.faultOf = ({ watches, data }) => (watches || data.by === 3 ? offline() : online())
  page.useAnswer(() => ({ org, id: 'a' }))
  for (const by of [1, 2, 3, 4]) void hook.send(add(by))
  void page.useCommand(`${org}/b`).send(add(5))
  await page.advance(100)
  await page.until(page.client.execute('counter', id, add(6)))
  t.same([await stored(), await stored(`${org}/b`)], [[1, 2, 6], [5]])
})

t.test('the queue is bounded, and commands behind an unknown outcome are not sent', async t => {
  const { page, hook, stored, lose } = await open()
  const sending = Array.from({ length: queuedMax }, (_, index) => hook.send(add(index + 1)))
  t.equal(hook.state().error, undefined)
  void hook.send(add(0))
  t.match(hook.state().error, { code: 'OVERLOADED', details: { isSent: false } })
  await lose(...sending)
  await lose(hook.send(add(2)), hook.send(add(3)))
  const error = { message: /was not sent/, details: { isSent: false } }
  t.match(hook.state(), { isPending: false, isOutcomeUnknown: true, error })
  t.match(await page.until(hook.retry()), { replayed: true })
  t.match(hook.state(), { isOutcomeUnknown: false, error }, 'a retry does not hide the lost edit')
  t.same(await stored(), [1, 2])
})

t.test('an aborted command does not block its replacement, and an invalid one is only reported', async t => {
  const { page, hook, stored } = await open()
  page.faultOf = ({ data }) => (data.by === 1 ? offline() : online())
  const stop = new AbortController()
  void hook.send(add(1), { signal: stop.signal })
  await page.advance(100)
  stop.abort()
  void hook.send(add(2), { signal: stop.signal })
  await page.until(hook.send(add(3)))
  t.same([await stored(), hook.state().isOutcomeUnknown], [[3], false])
  for (const invalid of [[add(Number.NaN)], [add(), { retry: true }]]) {
    t.equal(await page.until(hook.send(...invalid)), undefined)
    t.match(hook.state(), { isPending: false, isOutcomeUnknown: false, error: { code: 'INVALID_ARGUMENT' } })
  }
})

for (const [name, expected, next] of [
  ['retry acts once', [1], ({ hook }) => hook.retry()],
  ['more clicks act once', [1], ({ hook }) => Promise.all([hook.send(add()), hook.send(add())])],
  ['a different command is new', [1, 2], ({ hook }) => hook.send(add(2))],
  ['a command with an id is new', [1, 1], ({ hook }) => hook.send(add(), { commandId: 'own' })],
  ['a command after reset is new', [1, 1], ({ hook }) => hook.reset() ?? hook.send(add())],
  [
    'a command after execute is new',
    [1, 2, 1],
    ({ page, id, hook }) => page.client.execute('counter', id, add(2)).then(() => hook.send(add())),
  ],
  [
    "another user's command is new",
    [1, 1],
    ({ auth, hook }) => {
      auth.jwt = () => auth.bob
      return hook.send(add())
    },
  ],
])
  t.test(`after a double click with an unknown outcome, ${name}`, async t => {
    const opened = await open()
    const { page, hook, stored, lose } = opened
    await lose(hook.send(add()), hook.send(add()))
    t.equal(hook.state().isOutcomeUnknown, true)
    await page.until(next(opened))
    t.same(await stored(), expected)
    t.same(Object.values(hook.state()).filter(Boolean), [])
    t.equal(await hook.retry(), undefined)
  })

t.test('a form keeps the id of its new aggregate only for the same command', async t => {
  const { page, auth, org, stored, lose } = await open()
  const form = page.useCommand({ idPrefix: `${org}/` })
  await page.until(Promise.all([form.send(add(1)), form.send(add(1))]))
  await lose(form.send(add(2)))
  await page.until(form.send(add(2)))
  await lose(form.send(add(3)))
  await page.until(form.send(add(4)))
  await lose(form.send(add(5)))
  auth.jwt = () => auth.bob
  await page.until(form.send(add(5)))
  const ids = [...new Set(page.commands.map(({ id }) => id))]
  t.same(await Promise.all(ids.map(id => stored(id))), [[1], [2], [3], [4], [5], [5]])
})

/** A mounted hook whose command `add(1)` has an unknown outcome. The network works again afterwards. */
async function openUnknown(fault, target?) {
  const opened = await open()
  const { page, id, org } = opened
  const hook = page.useCommand(target?.(org) ?? id)
  const unmount = hook.subscribe(() => {})
  const stop = new AbortController()
  page.faultOf = fault
  const sending = hook.send(add(1), { signal: stop.signal })
  while (!hook.state().isOutcomeUnknown) await page.advance(100)
  page.faultOf = online
  return { ...opened, hook, sending, unmount, stop }
}

for (const fault of [offline, losingResponses])
  t.test(`${fault.name}: an unknown outcome settles automatically, and send resolves with it`, async t => {
    const { page, hook, sending, stored } = await openUnknown(fault)
    t.match(hook.state(), { isPending: false, error: { message: /sent again automatically/ } })
    t.match(await page.until(sending), { type: 'accepted' })
    t.same([await stored(), Object.values(hook.state()).filter(Boolean)], [[1], []])
    await page.until(hook.send(add(1)))
    t.same(await stored(), [1, 1], 'the next click is a new command')
  })

for (const [name, expected, act] of [
  ['a newer edit', [2], ({ hook }) => hook.send(add(2))],
  ['an edit by another hook', [2], ({ page, id }) => page.useCommand(id).send(add(2))],
  ['execute', [2], ({ page, id }) => page.client.execute('counter', id, add(2))],
  ['a second click', [1], ({ hook }) => hook.send(add(1))],
  ['reset', [], ({ hook }) => hook.reset()],
  ['an unmount', [], ({ unmount }) => unmount()],
  ['an abort', [], ({ stop }) => stop.abort()],
  ['a change of user', [], ({ page }) => page.client.resetUser()],
])
  t.test(`${name} ends the automatic retries`, async t => {
    const opened = await openUnknown(offline)
    const { page, hook, sending, stored } = opened
    await page.until(Promise.resolve(act(opened)))
    t.equal(await page.until(sending), undefined)
    t.same(await stored(), expected)
    t.notMatch(hook.state().error?.message ?? '', 'automatically')
  })

t.test('automatic retries are bounded, and do not drop an edit that waits behind one', async t => {
  const first = await openUnknown(offline)
  first.page.faultOf = offline
  t.equal(await first.page.until(first.sending), undefined)
  t.match(first.hook.state(), { isOutcomeUnknown: true, error: { message: /try again/ } })
  const { length } = first.page.commands
  t.ok(length > retriesMax)
  await first.page.advance(60_000)
  t.equal(first.page.commands.length, length)

  const { page, hook, stored } = await openUnknown(offline)
  page.faultOf = ({ data }) => (data.by === 1 ? offline() : online())
  await page.advance(2000)
  t.match(await page.until(hook.send(add(2))), { type: 'accepted' })
  t.same(await stored(), [2])
})

t.test('a new aggregate is still created after the form has sent the next one', async t => {
  const { page, hook, sending, stored } = await openUnknown(offline, org => ({ idPrefix: `${org}/` }))
  const outcomes = await page.until(Promise.all([sending, hook.send(add(2))]))
  t.same(await Promise.all(outcomes.map(({ aggregate }) => stored(aggregate.id))), [[1], [2]])
})

t.test('a command that was issued while jwt threw is not sent as the next user', async t => {
  const { page, auth, hook, stored } = await open()
  await page.until(hook.send(add(1)))
  auth.jwt = () => Promise.reject(new Error('the provider is down'))
  const sending = [hook.send(add(2)), hook.send(add(3))]
  await page.advance(1000)
  auth.jwt = () => auth.bob
  await page.until(Promise.all([...sending, hook.send(add(4))]))
  t.same(await stored(), [1, 4])
})

t.test('if jwt throws, answers go when the last JWT expires, and return with a new one', async t => {
  const { page, auth, org, hook } = await open()
  const shown = page.useAnswer(() => ({ org, id: 'a' }), true)
  await page.advance(100)
  auth.jwt = () => Promise.reject(new Error('Login required'))
  await page.advance(200_000)
  t.match(shown.state, { answer: { total: 0 }, isStale: true })
  for (const ms of [102_000, 60_000]) {
    await page.advance(ms)
    t.same([shown.state.answer, shown.state.error.code], [undefined, 'UNAUTHORIZED'])
  }
  auth.jwt = () => auth.ann
  await page.advance(12_000)
  t.same([shown.state.answer.total, shown.state.error], [0, undefined])

  auth.jwt = () => undefined
  await page.until(hook.send(add()))
  t.same([shown.state.answer, hook.state().error.message], [undefined, 'Please sign in to continue.'])
})

t.test('keepPrevious marks the previous answer, until a refusal, a change of user or null', async t => {
  const { page, org } = await open()
  let parameters = null
  const [kept, plain] = [true, false].map(keep => page.useAnswer(() => parameters, keep))
  function ask(next) {
    parameters = next
    for (const component of [kept, plain]) component.render()
  }
  for (const drop of [
    () => ask({ org: 'other' }) ?? page.advance(500),
    () => page.client.resetUser(),
    () => ask(null),
  ]) {
    ask({ org, id: 'a' })
    await page.advance(500)
    t.same([kept.state.answer.total, kept.state.isPrevious], [0, undefined])
    for (const id of ['ab', 'abc']) ask({ org, id })
    t.same([kept.state.answer.total, kept.state.isPrevious, plain.state.answer], [0, true, undefined])
    await drop()
    t.equal(kept.state.answer, undefined)
    ask({ org, id: 'next' })
    t.equal(kept.state.answer, undefined)
  }
  t.notMatch(page.warnings.join(), 'every render')
})

t.test('parameters that change at every render are named once', async t => {
  for (const rerender of [
    page => page.advance(1000),
    (_, { render }) => Array.from({ length: 200 }, render),
  ]) {
    const { page, org } = await open()
    await rerender(
      page,
      page.useAnswer(() => ({ org, id: 'a', since: randomUUID() })),
    )
    t.equal(page.warnings.length, 1)
    t.match(page.warnings[0], /totals\.of change at every render.*: since\./)
  }
})

t.test('a page may use a relative URL, and advice for developers goes to the console', async t => {
  const { page, org, hook } = await open({ url: '/', location: { href: `${url}/some/page` } })
  page.faultOf = offline
  const shown = page.useAnswer(() => ({ org, id: 'a' }))
  void hook.send(add())
  await page.advance(60_000)
  t.equal(shown.state.error.message, 'The service is not available. Please check your connection.')
  t.match(hook.state().error, { code: 'UNAVAILABLE', message: /^Your change could not be confirmed/ })
  t.match(hook.state().error.cause.message, /Failed to fetch\)$/)
  t.equal(page.warnings.length, 3, 'the connection, the question and the command are logged once')
  t.match(page.warnings[0], '--http-ticket-origin')
  page.faultOf = online
  t.match(await page.until(hook.retry()), { type: 'accepted' })
  await t.rejects(createClient({ url: '/glyn' }).query('totals', 'of', {}), { message: /only in a page/ })
})
